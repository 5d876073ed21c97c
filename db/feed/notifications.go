package feed

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/approvals"
	"countersign/db/durable"
	"countersign/internal/concurrency/sleep"
)

const (
	// channel carries the ids of changed tickets between processes.
	channel = "countersign_tickets"
	// announceDelay is how long ids are collected for one notification. A notification per transaction would take a
	// global Postgres lock at every commit.
	announceDelay = 10 * time.Millisecond
	// announcePause is the pause after a notification. Each one wakes two backends per process.
	announcePause = 20 * time.Millisecond
	// maxPayload keeps a notification below Postgres's limit of 8,000 bytes.
	maxPayload = 7900
	// resyncInterval is how often all watched tickets are read again, in case a notification was lost.
	resyncInterval = 5 * time.Second
)

// notifier publishes changes: at once to waiters in this process, and to other processes in batched notifications.
type notifier struct {
	hub    *hub
	prefix string // the prefix of this process's notifications

	mu          sync.Mutex
	listeners   map[chan string]struct{}
	unannounced map[string]struct{}
	kick        chan struct{}
	closed      chan struct{}
	once        sync.Once
}

func newNotifier() *notifier {
	n := &notifier{
		prefix: "@" + rand.Text(), listeners: make(map[chan string]struct{}),
		unannounced: make(map[string]struct{}), kick: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	n.hub = newHub(n.closed)
	return n
}

func (n *notifier) close() { n.once.Do(func() { close(n.closed) }) }

// publish wakes the local waiters of a ticket without a database read, and queues its id for other processes.
func (n *notifier) publish(t approvals.Ticket) {
	n.hub.publish(changeOf(t))
	n.broadcast(t.ID)
	n.queue(t.ID)
}

// Publish tells the waiters of all processes about a committed change of a ticket.
func Publish(s *Store, t approvals.Ticket) { s.notifier.publish(t) }

func (n *notifier) queue(id string) {
	n.mu.Lock()
	n.unannounced[id] = struct{}{}
	n.mu.Unlock()
	select {
	case n.kick <- struct{}{}:
	default:
	}
}

func (n *notifier) broadcast(id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for ch := range n.listeners {
		select {
		case ch <- id:
		default: // a slow subscriber misses a wake-up, but reads the current state itself
		}
	}
}

// Changes sends the ids of tickets that have changed, in this process or another, until
// ctx ends. A subscriber that falls behind misses ids.
func (s *Store) Changes(ctx context.Context) <-chan string {
	ch := make(chan string, 1024)
	s.notifier.mu.Lock()
	s.notifier.listeners[ch] = struct{}{}
	s.notifier.mu.Unlock()
	context.AfterFunc(ctx, func() {
		s.notifier.mu.Lock()
		delete(s.notifier.listeners, ch)
		close(ch)
		s.notifier.mu.Unlock()
	})
	return ch
}

// announceLoop notifies other processes of changed tickets, many ids at a time.
func (s *Store) announceLoop(ctx context.Context) {
	timer := time.NewTimer(announceDelay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.notifier.kick:
		}
		timer.Reset(announceDelay)
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		for _, payload := range s.notifier.payloads() {
			if err := s.notify(ctx, payload); err != nil && ctx.Err() == nil {
				s.log.WarnContext(ctx, "cannot notify other processes of ticket changes; they will find them at their next resync", slog.Any("error", err))
			}
		}
		sleep.For(ctx, announcePause)
	}
}

// notify sends one notification. It gives up after resyncInterval, when other processes have resynced anyway.
func (s *Store) notify(ctx context.Context, payload string) error {
	ctx, cancel := context.WithTimeout(ctx, resyncInterval)
	defer cancel()
	_, err := s.pool.Exec(durable.Unconfirmed(ctx), `SELECT pg_notify($1, $2)`, channel, payload)
	return err
}

func (n *notifier) payloads() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []string
	var b strings.Builder
	for id := range n.unannounced {
		if b.Len() == 0 {
			b.WriteString(n.prefix)
		}
		if b.Len()+len(id)+1 > maxPayload {
			out = append(out, b.String())
			b.Reset()
			b.WriteString(n.prefix)
		}
		b.WriteByte(',')
		b.WriteString(id)
	}
	if b.Len() > 0 {
		out = append(out, b.String())
	}
	clear(n.unannounced)
	return out
}

// Listen receives the notifications of other processes and wakes local waiters, until ctx ends. It uses one connection.
// After a reconnect it resyncs all watched tickets.
func (s *Store) Listen(ctx context.Context) {
	for ctx.Err() == nil {
		if err := s.listen(ctx); err != nil && ctx.Err() == nil {
			s.log.WarnContext(ctx, "lost the connection for change notifications; reconnecting", slog.Any("error", err))
			sleep.For(ctx, time.Second)
		}
	}
}

func (s *Store) listen(ctx context.Context) error {
	conn, err := pgx.ConnectConfig(ctx, s.pool.Config().ConnConfig.Copy())
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // the connection is discarded
	if _, err := conn.Exec(ctx, "LISTEN "+channel); err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	s.notifier.hub.requestResync() // notifications sent before LISTEN were missed
	for {
		n, err := nextNotification(ctx, conn)
		if err != nil {
			return fmt.Errorf("wait for notification: %w", err)
		}
		if strings.HasPrefix(n.Payload, s.notifier.prefix) {
			continue // already published locally at the commit
		}
		for id := range strings.SplitSeq(n.Payload, ",") {
			if strings.HasPrefix(id, "@") {
				continue // the sender's prefix
			}
			s.notifier.hub.markStale(id)
			s.notifier.broadcast(id)
		}
	}
}

// pingAfter is how long the listening connection may be idle. Only a query detects that the connection is dead, or
// that its server has turned read-only.
const pingAfter = 5 * time.Second

func nextNotification(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	for {
		quiet, cancel := context.WithTimeout(ctx, pingAfter)
		n, err := conn.WaitForNotification(quiet)
		cancel()
		if !pgconn.Timeout(err) || ctx.Err() != nil {
			return n, err
		}
		if err := durable.CheckWritable(ctx, conn); err != nil {
			return nil, err
		}
	}
}
