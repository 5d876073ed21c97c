package egress

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// callDeadline ends an exchange at the upstream's timeout. A stream may go on until Request.StreamEnd, as long as data
// keeps arriving. A stream is a response of unknown length that is passed to a client, such as a watch.
type callDeadline struct {
	cancel    context.CancelCauseFunc
	total     *time.Timer
	idle      time.Duration
	streaming atomic.Bool
}

// startDeadline returns the context of an exchange. Its cause is context.DeadlineExceeded if time ran out. The caller
// must call stop.
func startDeadline(ctx context.Context, up Upstream, r Request) (context.Context, *callDeadline) {
	timeout, d := cmp.Or(up.Timeout, defaultUpstreamTimeout), &callDeadline{}
	if r.Answer == nil || up.IdleTimeout <= 0 {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		d.cancel = func(error) { cancel() }
		return ctx, d
	}
	ctx, d.cancel = context.WithCancelCause(ctx)
	d.idle = up.IdleTimeout
	d.total = time.AfterFunc(timeout, func() {
		if d.streaming.Load() {
			select {
			case <-r.StreamEnd:
			case <-ctx.Done():
			}
		}
		d.expire()
	})
	return ctx, d
}

func (d *callDeadline) expire() { d.cancel(context.DeadlineExceeded) }

func (d *callDeadline) stop() {
	if d.total != nil {
		d.total.Stop()
	}
	d.cancel(nil)
}

// watch switches to the idle timeout if the response is a stream.
func (d *callDeadline) watch(resp *http.Response) {
	if d.idle > 0 && resp.ContentLength < 0 {
		d.streaming.Store(true)
		resp.Body = &idleBody{ReadCloser: resp.Body, idle: d.idle, timer: time.AfterFunc(d.idle, d.expire)}
	}
}

// idleBody restarts a timer whenever data arrives.
type idleBody struct {
	io.ReadCloser
	idle  time.Duration
	timer *time.Timer
}

func (b *idleBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.timer.Reset(b.idle)
	}
	return n, err
}

func (b *idleBody) Close() error {
	b.timer.Stop()
	return b.ReadCloser.Close()
}
