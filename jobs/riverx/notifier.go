package riverx

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river/riverdriver"

	"countersign/db/riversql"
)

// LocalNotifier wakes this process's River client without a Postgres NOTIFY.
//
// A NOTIFY holds a server-wide lock until its transaction is on disk. River also drops a NOTIFY that
// closely follows another, and that job then waits for the next poll. River has no public way to
// trigger a fetch, so LocalNotifier wraps the driver's listener. The zero value is ready to use.
type LocalNotifier struct {
	mu        sync.Mutex
	queues    []string           // queues that have not been woken yet
	interrupt context.CancelFunc // ends the listener's current wait

	listening atomic.Bool // the client is waiting for notifications
	drained   sync.Map    // the names of the queues that were found empty, and have not been woken since
}

// Notify makes the client fetch from these queues. It does not block.
func (n *LocalNotifier) Notify(queues ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, q := range queues {
		if !slices.Contains(n.queues, q) {
			n.queues = append(n.queues, q)
		}
	}
	if n.interrupt != nil && len(n.queues) > 0 {
		n.interrupt()
	}
}

// next returns a queue to wake. If there is none, it returns "" and the next Notify calls interrupt.
func (n *LocalNotifier) next(interrupt context.CancelFunc) (queue string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.interrupt = interrupt
	if len(n.queues) > 0 {
		queue, n.queues = n.queues[0], n.queues[1:]
	}
	return queue
}

// Wrap returns a driver whose client also receives local notifications. That client does not poll an empty queue, so
// call Notify for a job that came without a notification.
func (n *LocalNotifier) Wrap(d riverdriver.Driver[pgx.Tx]) riverdriver.Driver[pgx.Tx] {
	return driver{d, n}
}

type driver struct {
	riverdriver.Driver[pgx.Tx]
	local *LocalNotifier
}

func (d driver) GetListener(params *riverdriver.GetListenenerParams) riverdriver.Listener {
	return listener{d.Driver.GetListener(params), d.local}
}

type listener struct {
	riverdriver.Listener
	local *LocalNotifier
}

// WaitForNotification returns the next notification, local or from Postgres, and lets the queue that it names fetch again.
func (l listener) WaitForNotification(ctx context.Context) (*riverdriver.Notification, error) {
	l.local.listening.Store(true)
	defer l.local.listening.Store(false)
	n, err := l.wait(ctx)
	if err != nil {
		return nil, err
	}
	var insert struct {
		Queue string `json:"queue"`
	}
	if n.Topic == riversql.InsertTopic && json.Unmarshal([]byte(n.Payload), &insert) == nil {
		l.local.drained.Delete(insert.Queue)
	} else {
		l.local.drained.Clear() // a paused queue may have been resumed
	}
	return n, nil
}

// wait returns the next notification. Cancelling the inner wait leaves its connection usable.
func (l listener) wait(ctx context.Context) (*riverdriver.Notification, error) {
	for ctx.Err() == nil {
		wait, interrupt := context.WithCancel(ctx)
		if queue := l.local.next(interrupt); queue != "" {
			interrupt()
			return &riverdriver.Notification{Topic: riversql.InsertTopic, Payload: fmt.Sprintf(`{"queue":%q}`, queue)}, nil
		}
		n, err := l.Listener.WaitForNotification(wait)
		interrupted := wait.Err() != nil
		if interrupt(); err == nil || !interrupted {
			return n, err
		}
	}
	return nil, ctx.Err()
}
