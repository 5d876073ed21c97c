package jobs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
)

// insertTopic is where River tells its workers of new jobs.
const insertTopic = "river_insert"

// bell tells the workers of this process of jobs that it has committed, without going through Postgres. River's NOTIFY holds a lock of
// the whole server until its transaction is on the disk, and wakes a backend for each who listens. And River leaves it out soon after
// another: that job would wait for the next poll. The zero value is ready.
type bell struct {
	// heard says that a runner takes jobs.
	heard atomic.Bool

	mu        sync.Mutex
	queues    []string           // that have jobs of which nobody was told
	interrupt context.CancelFunc // of whoever waits; nil: nobody does
}

// ring says that there are new jobs in these queues.
func (b *bell) ring(queues []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range queues {
		if !slices.Contains(b.queues, q) {
			b.queues = append(b.queues, q)
		}
	}
	if b.interrupt != nil {
		b.interrupt()
	}
}

// next takes a queue for which it has rung. "": there is none, and interrupt is called when there is.
func (b *bell) next(interrupt context.CancelFunc) (queue string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.interrupt = interrupt; len(b.queues) > 0 {
		queue, b.queues = b.queues[0], b.queues[1:]
	}
	return queue
}

// belled is River's driver for workers that hear a bell as well.
type belled struct {
	*riverpgxv5.Driver

	bell *bell
}

// GetListener is called once by each client.
func (d belled) GetListener(params *riverdriver.GetListenenerParams) riverdriver.Listener { //nolint:ireturn // as River has it
	return listener{d.Driver.GetListener(params), d.bell}
}

type listener struct {
	riverdriver.Listener

	bell *bell
}

// WaitForNotification returns the next one of Postgres or of the bell. A wait that is called off leaves its connection as it was.
func (l listener) WaitForNotification(ctx context.Context) (*riverdriver.Notification, error) {
	for ctx.Err() == nil {
		wait, interrupt := context.WithCancel(ctx)
		if queue := l.bell.next(interrupt); queue != "" {
			interrupt()
			return &riverdriver.Notification{Topic: insertTopic, Payload: fmt.Sprintf(`{"queue":%q}`, queue)}, nil
		}
		n, err := l.Listener.WaitForNotification(wait)
		interrupted := wait.Err() != nil
		if interrupt(); err == nil || !interrupted {
			return n, err
		}
	}
	return nil, ctx.Err()
}
