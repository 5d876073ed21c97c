package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
)

const streamPiece = 32 << 10

// errCutShort is the error of a stream whose response broke off.
var errCutShort = errors.New("the response was interrupted")

// Stream passes a response to the writer of Request.Answer while it is being recorded. Recording never waits for the
// writer, and a writer that fails or blocks stops only the stream. The writer gets the whole scrubbed body, even beyond
// Upstream.MaxResponseBytes, until the upstream's deadline or the end of Do's context.
type Stream struct {
	ctx    context.Context //nolint:containedctx // the lifetime of the writing goroutine
	done   chan struct{}
	wake   chan struct{}
	result error // set before done is closed
	scrub  streamScrubber

	mu       sync.Mutex
	recorded []byte // the body so far, unscrubbed; it only grows
	ended    bool
	broken   error     // set if the response broke off
	rest     io.Reader // the body after the recorded part
}

// Completer is an optional interface of the writer of Request.Answer.
type Completer interface {
	// Complete is called once the writer has the whole body.
	Complete()
}

// ErrWriterHangs is wrapped by Wait's error if a Write is still blocked at the deadline.
var ErrWriterHangs = errors.New("the writer is blocked")

// Wait returns when the stream has ended. Its error is nil if the writer got the whole body. At the upstream's deadline
// it returns ErrWriterHangs if a Write is still blocked. No further Write starts after that.
func (s *Stream) Wait() error {
	select {
	case <-s.done:
	case <-s.ctx.Done():
	}
	select {
	case <-s.done: // the end of the stream also cancels the context
		return s.result
	default:
		return fmt.Errorf("%w: %w", ErrWriterHangs, s.ctx.Err())
	}
}

// startStream starts a goroutine that calls open, writes the body to its result, and then calls release.
func startStream(ctx context.Context, scrub scrubber, open func() io.Writer, release func()) *Stream {
	s := &Stream{ctx: ctx, done: make(chan struct{}), wake: make(chan struct{}, 1), scrub: streamScrubber{scrubber: scrub}}
	go func() {
		defer release()
		defer close(s.done)
		s.result = s.run(open())
	}()
	return s
}

// Write queues a part of the body. It never fails, because that would also stop the recording.
func (s *Stream) Write(b []byte) (int, error) {
	s.update(func() { s.recorded = append(s.recorded, b...) })
	return len(b), nil
}

// grow is Write without a copy. recorded is the whole body so far, and must not be modified.
func (s *Stream) grow(recorded []byte) { s.update(func() { s.recorded = recorded }) }

// end reports that the recording has ended. err is its read error. rest is the remaining body, or nil if there is none.
func (s *Stream) end(err error, rest io.Reader) {
	s.update(func() {
		s.ended, s.rest = true, rest
		if err != nil {
			s.broken = errCutShort // net/http's error may quote the upstream
		}
	})
}

// update makes a change, and wakes the writing goroutine.
func (s *Stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Stream) run(w io.Writer) error {
	if w == nil {
		return errors.New("the response has no reader")
	}
	for written, ended := 0, false; !ended; {
		var more []byte
		var err error
		if more, ended, err = s.await(written); err != nil {
			return err
		}
		for piece := range slices.Chunk(more, streamPiece) {
			if err := s.write(w, s.scrub.next(piece)); err != nil {
				return err
			}
		}
		written += len(more)
	}
	err := s.finish(w)
	if c, ok := w.(Completer); ok && err == nil {
		c.Complete()
	}
	return err
}

func (s *Stream) write(w io.Writer, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if err := s.ctx.Err(); err != nil {
		return err
	}
	_, err := w.Write(b)
	return err
}

// await returns the recorded bytes after the first written, once there are any or the recording has ended.
func (s *Stream) await(written int) (more []byte, ended bool, err error) {
	for {
		s.mu.Lock()
		more, ended = s.recorded[written:], s.ended
		s.mu.Unlock()
		if len(more) > 0 || ended {
			return more, ended, nil
		}
		select {
		case <-s.wake:
		case <-s.ctx.Done():
			return nil, false, s.ctx.Err()
		}
	}
}

// finish copies the body after the recorded part, as fast as the writer accepts it.
func (s *Stream) finish(w io.Writer) error {
	broken := s.broken
	if s.rest != nil {
		buffer := make([]byte, streamPiece)
		var readErr error
		for readErr == nil {
			var n int
			n, readErr = s.rest.Read(buffer)
			if err := s.write(w, s.scrub.next(buffer[:n])); err != nil {
				return err
			}
		}
		if !errors.Is(readErr, io.EOF) {
			broken = errCutShort
		}
	}
	return cmp.Or(s.write(w, s.scrub.last(broken != nil)), broken)
}

// streamScrubber removes secrets from a body that arrives in parts. It holds back only what could be the start of a
// secret, because an event stream may send nothing more for a long time.
type streamScrubber struct {
	scrubber
	held, given []byte
}

// next adds b and returns the scrubbed bytes that are safe to pass on. They are valid until the next call, or until b
// changes.
func (r *streamScrubber) next(b []byte) []byte {
	if len(r.needles) == 0 {
		return b
	}
	r.held = append(r.held, b...)
	clean, used, _ := r.scan(r.held, len(r.held)-r.partialSuffix(r.held))
	r.given = append(r.given[:0], clean...)
	r.held = append(r.held[:0], r.held[used:]...)
	return r.given
}

// last returns the bytes that were held back. broke means that the body was interrupted; see scrubber.tail.
func (r *streamScrubber) last(broke bool) []byte {
	clean, _ := r.bytes(r.held, len(r.held))
	if broke {
		clean, _ = r.tail(clean)
	}
	r.held = nil
	return clean
}
