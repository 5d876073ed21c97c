package exchange

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/db/tickets"
)

// largeBody is the size from which a body needs one of the few slots for parsing. Evaluating rules can take fifty times
// the body's size in memory, and more parsers than processors would finish no sooner.
const largeBody = 64 << 10

// Bodies reads request bodies, and bounds how many large ones are parsed at once.
type Bodies struct {
	slots   chan struct{}
	timeout time.Duration
}

// NewBodies returns Bodies with one slot per processor. A request waits up to timeout for a slot.
func NewBodies(timeout time.Duration) Bodies {
	return Bodies{slots: make(chan struct{}, max(2, runtime.GOMAXPROCS(0))), timeout: timeout}
}

// Read returns the body of a request, which the body limit middleware bounds. A large body takes a slot, which is
// released when the request ends or starts to wait.
func (b Bodies) Read(r *http.Request) ([]byte, error) {
	body, err := readSized(r)
	if err != nil {
		return nil, readFailure(err)
	}
	if len(body) < largeBody {
		return body, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), b.timeout)
	defer cancel()
	select {
	case b.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, tickets.ErrOverloaded
	}
	Of(ctx).OnRelease(func() { <-b.slots })
	return body, nil
}

// readSized reads a body. It preallocates only for a small Content-Length,
// since the header may lie.
func readSized(r *http.Request) ([]byte, error) {
	if r.ContentLength < 0 || r.ContentLength > 8<<10 {
		return io.ReadAll(r.Body)
	}
	raw := bytes.NewBuffer(make([]byte, 0, r.ContentLength+bytes.MinRead))
	_, err := raw.ReadFrom(r.Body)
	return raw.Bytes(), err
}

func readFailure(err error) error {
	var framework *echo.HTTPError
	if errors.As(err, &framework) {
		return err
	}
	return problem.New(problem.BadRequest, "the request body could not be read").Because(err)
}
