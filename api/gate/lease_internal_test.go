package gate

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// unscheduled is the context of a client that has left, on a machine too busy to run the functions that wait for that.
type unscheduled struct {
	context.Context //nolint:containedctx // it is a context
	done            chan struct{}
}

func (c unscheduled) Done() <-chan struct{}      { return c.done }
func (unscheduled) AfterFunc(func()) func() bool { return func() bool { return true } }

func (c unscheduled) Err() error {
	select {
	case <-c.done:
		return context.Canceled
	default:
		return nil
	}
}

type departureLog struct {
	Store

	recorded []repeat.Departure
}

func (*departureLog) RenewWaiters(context.Context, []repeat.Waiter) ([]int, error) { return nil, nil }

func (l *departureLog) Depart(_ context.Context, _ repeat.Waiter, how repeat.Departure) error {
	l.recorded = append(l.recorded, how)
	return nil
}

func TestClientThatLeftDuringItsWaitIsNotServed(t *testing.T) {
	t.Parallel()
	store := &departureLog{}
	r := &Request{
		gate:   New(Config{Store: store, Timeout: time.Minute, Now: func() time.Time { return time.Time{} }}),
		Ticket: approvals.Ticket{State: approvals.Executing}, state: state{handover: waiting},
	}
	ctx := unscheduled{Context: t.Context(), done: make(chan struct{})}
	_, stop := r.keepLease(ctx)
	close(ctx.done)
	stop()
	r.Accepted()
	r.Close(ctx, false)
	require.Equal(t, []repeat.Departure{repeat.Left}, store.recorded)
}
