package proxy

import (
	"io"
	"sync"

	"countersign/approvals"
)

// maxBuffered bounds the bytes held for a client that is slower than its upstream.
const maxBuffered = 1 << 20

// Head is the status and headers of an upstream's response.
type Head struct {
	Status  int
	Headers []approvals.Header
	// Length is the Content-Length to announce, or 0 for none.
	Length int64
}

// Buffer carries a response from the goroutine that reads the upstream to the one that writes to the client. Write
// blocks while maxBuffered bytes are pending.
type Buffer struct {
	ready chan struct{} // holds a token when there is something to take
	whole chan struct{} // closed by Complete

	mu      sync.Mutex
	room    sync.Cond // signalled by Take and Close
	head    *Head
	started bool // Head has been called
	pending []byte
	closed  bool
}

// NewBuffer returns an empty Buffer.
func NewBuffer() *Buffer {
	b := &Buffer{ready: make(chan struct{}, 1), whole: make(chan struct{})}
	b.room.L = &b.mu
	return b
}

// Head stores the status and headers, and returns the writer for the body.
func (b *Buffer) Head(status int, headers []approvals.Header, _ int64) io.Writer {
	b.start(&Head{Status: status, Headers: headers})
	return b
}

func (b *Buffer) start(head *Head) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.head, b.started = head, true
	b.signal()
}

// Write appends to the body. It fails after Close.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.closed && len(b.pending) >= maxBuffered {
		b.room.Wait()
	}
	if b.closed {
		return 0, io.ErrClosedPipe
	}
	b.pending = append(b.pending, p...)
	b.signal()
	return len(p), nil
}

// Complete implements [egress.Completer].
func (b *Buffer) Complete() { close(b.whole) }

func (b *Buffer) signal() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// Ready receives a value when there is something to take.
func (b *Buffer) Ready() <-chan struct{} { return b.ready }

// Take returns what has arrived since the last call. The head is returned once.
func (b *Buffer) Take() (*Head, []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	head, body := b.head, b.pending
	b.head, b.pending = nil, nil
	b.room.Broadcast()
	return head, body
}

// Close discards what is pending and makes further writes fail.
func (b *Buffer) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed, b.pending = true, nil
	b.room.Broadcast()
}

// Started reports whether Head has been called.
func (b *Buffer) Started() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.started
}
