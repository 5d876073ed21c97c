package mcpclient

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"countersign/internal/egress"
)

// maxServerRequests bounds the requests of a server that are answered during one call.
const maxServerRequests = 100

var errTooLarge = errors.New("the message is too large")

// responseReader finds the response to one request in a JSON body or in server-sent events. The executor writes to it
// from another goroutine, which may outlive a timeout.
type responseReader struct {
	id        int64
	limit     int // of one message, in bytes
	onRequest func(message)

	mu sync.Mutex
	readState
	stop     func() // ends the exchange
	events   bool   // the body is a stream of events
	pending  []byte // the incomplete line, or the JSON body so far
	data     []byte // of the current event
	eventID  string // of the current event
	afterCR  bool
	requests int
}

// readState is what a responseReader has found.
type readState struct {
	reply     *message
	tooLarge  bool
	lastEvent string
	retry     time.Duration
}

func (s readState) resumable() bool { return s.reply == nil && !s.tooLarge && s.lastEvent != "" }

func (r *responseReader) result() readState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readState
}

// open returns the [egress.Request].Answer of one exchange. stop is called when nothing more needs to be read.
func (r *responseReader) open(stop func()) func(int, []egress.Header, int64) io.Writer {
	return func(_ int, headers []egress.Header, _ int64) io.Writer {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = strings.HasPrefix(strings.ToLower(headerValue(headers, "Content-Type")), "text/event-stream")
		r.stop, r.pending, r.data, r.eventID, r.afterCR = stop, nil, nil, r.lastEvent, false
		return r
	}
}

// Write takes the next part of the body.
func (r *responseReader) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for rest := b; len(rest) > 0 && r.reply == nil; {
		end := bytes.IndexAny(rest, "\r\n")
		if !r.events || end < 0 {
			r.pending, r.afterCR = append(r.pending, rest...), false
			break
		}
		if secondOfCRLF := r.afterCR && end == 0 && rest[0] == '\n'; !secondOfCRLF {
			r.line(append(r.pending, rest[:end]...))
		}
		r.pending, r.afterCR, rest = r.pending[:0], rest[end] == '\r', rest[end+1:]
	}
	if r.tooLarge = len(r.pending)+len(r.data) > r.limit; r.tooLarge {
		r.stop()
		return 0, errTooLarge
	}
	return len(b), nil
}

// line takes one line of a stream of events.
func (r *responseReader) line(line []byte) {
	name, value, _ := bytes.Cut(bytes.TrimPrefix(line, byteOrderMark), []byte(":"))
	value = bytes.TrimPrefix(value, []byte(" "))
	switch {
	case len(line) == 0:
		r.receive(r.data)
		r.data, r.lastEvent = nil, r.eventID
	case string(name) == "data":
		r.data = append(append(r.data, value...), '\n')
	case string(name) == "id":
		r.eventID = string(value)
	case string(name) == "retry":
		if ms, err := strconv.ParseUint(string(value), 10, 32); err == nil {
			r.retry = time.Duration(ms) * time.Millisecond
		}
	}
}

// finish is called at the end of a body. It reads a last event that lacks its blank line. A message that was cut short
// is not JSON, so it is ignored, and its event is not taken as received.
func (r *responseReader) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reply != nil || r.tooLarge {
		return
	}
	if !r.events {
		r.receive(r.pending)
		return
	}
	if len(r.pending) > 0 {
		r.line(r.pending)
	}
	r.receive(r.data)
}

// receive takes the messages of one event or body. It ignores notifications.
func (r *responseReader) receive(data []byte) {
	for _, m := range decodeMessages(data) {
		switch {
		case m.answers(r.id):
			r.reply = &m
			r.stop()
			return
		case m.Method != "" && m.ID != nil && r.requests < maxServerRequests:
			r.requests++
			r.onRequest(m)
		}
	}
}
