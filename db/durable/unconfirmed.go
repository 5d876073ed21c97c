package durable

import (
	"context"
	"reflect"
	"sync"
)

// Unconfirmed returns a context whose reads do not wait for the standby. Writes still do. Use it only to look for work
// that a later write claims or checks again, and never for what a client may see.
//
// It applies only to statements that get this very context. A context that is derived from it is confirmed again, so the
// exemption cannot spread to a batch that other callers share.
func Unconfirmed(ctx context.Context) context.Context { return unconfirmed{ctx} }

type unconfirmed struct {
	context.Context //nolint:containedctx // it is a context
}

// Poller reads a value that rarely changes, and waits for the standby only when it has changed. Its zero value is ready.
type Poller[T any] struct {
	mu        sync.Mutex
	confirmed *T
}

// Read returns what read returns, which it may call twice. Do not modify the result.
func (p *Poller[T]) Read(ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	p.mu.Lock()
	last := p.confirmed
	p.mu.Unlock()
	if last != nil {
		if value, err := read(Unconfirmed(ctx)); err == nil && reflect.DeepEqual(value, *last) {
			return value, nil
		}
	}
	value, err := read(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.confirmed = nil
	if err == nil {
		p.confirmed = &value
	}
	return value, err
}
