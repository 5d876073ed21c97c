package gate

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/feed"
	"countersign/db/tickets"
)

// WaitCondition reports whether a long poll can end.
type WaitCondition func(version int64, state approvals.State) bool

// UntilDone is the condition without If-None-Match.
func UntilDone(_ int64, state approvals.State) bool { return state.Final() }

// Await returns a ticket's version and state once ok is true, the wait times out or the server drains. The wait counts
// against the client's limit.
func (g *Gate) Await(ctx context.Context, c *Client, ref tickets.Ref, length time.Duration, ok WaitCondition) (int64, approvals.State, error) {
	if length <= 0 {
		return g.Store.Version(ctx, ref)
	}
	// Subscribe before reading, so that no change is missed and no second query is needed.
	sub := g.Store.Subscribe(feed.Topic{Ticket: ref.ID})
	defer sub.Close()
	version, state, err := g.Store.Version(ctx, ref)
	if err != nil || ok(version, state) {
		return version, state, err
	}
	short, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	leave, err := g.BeginWait(c, cancel)
	if err != nil {
		return 0, "", err
	}
	defer leave()
	for !ok(version, state) {
		change, err := sub.Next(short, version)
		switch {
		case err == nil:
			version, state = change.Version, change.State
		case short.Err() != nil:
			return version, state, nil
		default:
			return 0, "", err
		}
	}
	return version, state, nil
}

// AwaitFinished is [Gate.Await] for a ticket that has ended. It reads the ticket after each signal, because a finding need
// not raise the version.
func (g *Gate) AwaitFinished(ctx context.Context, c *Client, ref tickets.Ref, length time.Duration, ok func(approvals.Ticket) bool) (approvals.Ticket, error) {
	sub := g.Store.Subscribe(feed.Topic{Ticket: ref.ID})
	defer sub.Close()
	t, err := g.Store.Ticket(ctx, ref)
	if err != nil || ok(t) || length <= 0 {
		return t, err
	}
	short, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	leave, err := g.BeginWait(c, cancel)
	if err != nil {
		return t, err
	}
	defer leave()
	for err == nil && !ok(t) {
		sub.Past(t.Version) // a resync then signals only a change
		select {
		case <-sub.C:
			t, err = g.Store.Ticket(ctx, ref)
		case <-short.Done():
			return t, nil
		}
	}
	return t, err
}

// AwaitTicket waits up to length until ok is true, and returns the ticket as it is then. If the wait fails, it returns t
// with the error: the client must still learn which ticket it has.
func (g *Gate) AwaitTicket(ctx context.Context, c *Client, t approvals.Ticket, length time.Duration, ok WaitCondition) (approvals.Ticket, error) {
	if ok(t.Version, t.State) {
		return t, nil
	}
	ref := tickets.Ref{ID: t.ID, Caller: c.Caller.Name}
	version, _, err := g.Await(ctx, c, ref, length, ok)
	if err != nil || version == t.Version {
		return t, err
	}
	after, err := g.Store.Ticket(ctx, ref)
	if err != nil {
		return t, err
	}
	return after, nil
}

// personWaitLimit bounds one person's concurrent long polls and streams.
const personWaitLimit = 1000

// waiters counts the open long polls and streams, and can end them all.
type waiters struct {
	mu       sync.Mutex
	count    map[string]int
	cancels  map[*context.CancelFunc]struct{}
	draining bool
}

// BeginWait registers a long poll or stream, unless the client has too many. Drain calls cancel, at once if it has
// already begun. Call end exactly once.
func (g *Gate) BeginWait(c *Client, cancel context.CancelFunc) (end func(), err error) {
	w, who, limit := &g.waiters, c.Principal(), cmp.Or(c.Caller.Limits.Waiting, personWaitLimit)
	if g.MaxWaiters > 0 {
		limit = min(limit, g.MaxWaiters)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.draining {
		cancel()
		return func() {}, nil
	}
	if w.count[who] >= limit {
		return nil, tooManyWaiters(limit)
	}
	w.count[who]++
	w.cancels[&cancel] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.cancels, &cancel)
		if w.count[who]--; w.count[who] == 0 {
			delete(w.count, who)
		}
	}, nil
}

// Waiting returns the number of open long polls and streams.
func (g *Gate) Waiting() int {
	g.waiters.mu.Lock()
	defer g.waiters.mu.Unlock()
	return len(g.waiters.cancels)
}

// Drain ends all waits and prevents new ones.
func (g *Gate) Drain() {
	g.waiters.mu.Lock()
	defer g.waiters.mu.Unlock()
	g.waiters.draining = true
	for cancel := range g.waiters.cancels {
		(*cancel)()
	}
}

// Drained reports whether Drain was called.
func (g *Gate) Drained() bool {
	g.waiters.mu.Lock()
	defer g.waiters.mu.Unlock()
	return g.waiters.draining
}

func tooManyWaiters(limit int) error {
	n := strconv.Itoa(limit)
	f := problem.New(problem.QuotaExceeded, "you already have %d requests waiting (a caller's limits.waiting); poll without waiting, or close some", limit)
	f.Violated = []string{"waiting"}
	return f.RetryAfter(5*time.Second).
		With("RateLimit-Policy", `"waiting";q=`+n+`;qu="concurrent-requests"`).
		With("RateLimit", `"waiting";r=0`)
}
