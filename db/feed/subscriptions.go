package feed

import (
	"context"
	"fmt"
	"sync"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/pg"
)

// Change says that a ticket has reached a version.
type Change struct {
	ID      string
	Version int64
	State   approvals.State
	Caller  string
	// Gone means that the ticket no longer exists. Only ID is set then.
	Gone bool

	findings int
}

func changeOf(t approvals.Ticket) Change {
	return Change{ID: t.ID, Version: t.Version, State: t.State, Caller: t.Caller, findings: story.Findings(t)}
}

// Topic selects one ticket, all tickets of a caller, or all tickets if both fields are empty.
type Topic struct{ Ticket, Caller string }

// maxUnread limits the ids that are buffered for a slow subscriber.
const maxUnread = 1024

// Subscription is signalled when its topic changes. Subscribe first and then read, so that no change is missed. It is
// not safe for concurrent use. Close it when done.
type Subscription struct {
	// C buffers one signal, so a slow subscriber is woken once for many changes. A finding signals it too, also if the
	// ticket keeps its version.
	C     chan struct{}
	topic Topic
	hub   *hub

	// hub.mu guards the fields below.
	known    int64  // the version that the subscriber has seen
	latest   Change // the newest change of a single-ticket topic
	findings int    // the most findings that a change has had
	ids      map[string]struct{}
	lost     bool
	horizon  int64
}

// News is what changed on a multi-ticket topic since the last Take.
type News struct {
	// IDs are the tickets that may have changed, in no order.
	IDs []string
	// Lost means that IDs is incomplete, because the buffer overflowed or changes were missed. The subscriber must then
	// query the database.
	Lost bool
	// Horizon is a transaction id. Every event of the topic below it belongs to a ticket in the IDs of this or an
	// earlier News. Zero means not known yet.
	Horizon int64
}

// Subscribe starts a subscription. It makes no query.
func (s *Store) Subscribe(t Topic) *Subscription { return s.notifier.hub.subscribe(t) }

// Closed returns a channel that is closed when the store closes. No signals follow.
func (s *Store) Closed() <-chan struct{} { return s.notifier.closed }

// Close ends the subscription.
func (sub *Subscription) Close() { sub.hub.unsubscribe(sub) }

// Past returns the newest change of the subscribed ticket, and whether it is newer than version or the ticket is gone.
// If not, C is signalled when that may have changed.
func (sub *Subscription) Past(version int64) (Change, bool) {
	h := sub.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	sub.known = version
	return sub.latest, sub.latest.Gone || sub.latest.Version > version
}

// Next waits until the subscribed ticket is newer than version, and returns its newest change.
//
// Errors: that of ctx; CodeNotFound if the ticket is gone; ErrUnavailable if the store is closed.
func (sub *Subscription) Next(ctx context.Context, version int64) (Change, error) {
	for {
		switch c, past := sub.Past(version); {
		case c.Gone:
			return Change{}, pg.NotFound()
		case past:
			return c, nil
		}
		select {
		case <-sub.C:
		case <-sub.hub.closed:
			return Change{}, fmt.Errorf("%w: the store is closed", pg.ErrUnavailable)
		case <-ctx.Done():
			return Change{}, fmt.Errorf("wait for ticket: %w", ctx.Err())
		}
	}
}

// Take returns and clears the changes of a multi-ticket topic.
func (sub *Subscription) Take() News {
	h := sub.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	news := News{Lost: sub.lost, Horizon: sub.horizon, IDs: make([]string, 0, len(sub.ids))}
	for id := range sub.ids {
		news.IDs = append(news.IDs, id)
	}
	clear(sub.ids)
	sub.lost = false
	return news
}

// hub holds the subscriptions of this process and wakes them. It collects the ids that other processes changed, so that
// one read serves all subscribers.
type hub struct {
	closed chan struct{}

	mu          sync.Mutex
	tickets     map[string][]*Subscription
	callers     map[string]map[*Subscription]struct{}
	all         map[*Subscription]struct{}
	multiTicket int // the number of multi-ticket subscriptions
	stale       map[string]struct{}
	horizon     int64
	kick        chan struct{} // signals that stale is not empty
	resync      chan struct{} // requests a read of all watched tickets
}

func newHub(closed chan struct{}) *hub {
	return &hub{
		closed: closed, tickets: make(map[string][]*Subscription), callers: make(map[string]map[*Subscription]struct{}),
		all: make(map[*Subscription]struct{}), stale: make(map[string]struct{}), kick: make(chan struct{}, 1), resync: make(chan struct{}, 1),
	}
}

func (h *hub) subscribe(t Topic) *Subscription {
	sub := &Subscription{C: make(chan struct{}, 1), topic: t, hub: h}
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.Ticket != "" {
		h.tickets[t.Ticket] = append(h.tickets[t.Ticket], sub)
		return sub
	}
	sub.ids, sub.horizon = make(map[string]struct{}), h.horizon
	h.multiTicket++
	h.requestResync() // to find changes that committed just before the subscription
	if t.Caller == "" {
		h.all[sub] = struct{}{}
		return sub
	}
	if h.callers[t.Caller] == nil {
		h.callers[t.Caller] = make(map[*Subscription]struct{})
	}
	h.callers[t.Caller][sub] = struct{}{}
	return sub
}

func (h *hub) unsubscribe(sub *Subscription) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := sub.topic
	switch {
	case t.Ticket != "":
		h.unsubscribeTicket(sub)
		return
	case t.Caller == "":
		delete(h.all, sub)
	default:
		delete(h.callers[t.Caller], sub)
		if len(h.callers[t.Caller]) == 0 {
			delete(h.callers, t.Caller)
		}
	}
	if h.multiTicket--; h.multiTicket == 0 {
		h.horizon = 0 // it is not maintained without subscribers
	}
}

func (h *hub) unsubscribeTicket(sub *Subscription) {
	subs := h.tickets[sub.topic.Ticket]
	for i, other := range subs {
		if other == sub {
			last := len(subs) - 1
			subs[i], subs[last] = subs[last], nil
			subs = subs[:last]
			break
		}
	}
	if len(subs) == 0 {
		delete(h.tickets, sub.topic.Ticket)
		return
	}
	h.tickets[sub.topic.Ticket] = subs
}

// publish wakes the subscribers of a change. It skips single-ticket subscribers that have seen this version.
func (h *hub) publish(c Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeWaiters(c)
	h.addToNews(c.ID, c.Caller)
}

func (h *hub) wakeWaiters(c Change) {
	for _, sub := range h.tickets[c.ID] {
		if c.Gone || c.Version > sub.latest.Version {
			sub.latest = c
		}
		newFinding := c.findings > sub.findings
		sub.findings = max(sub.findings, c.findings)
		if c.Gone || c.Version > sub.known || newFinding {
			sub.signal()
		}
	}
}

// addToNews adds a ticket to the News of the multi-ticket subscribers.
func (h *hub) addToNews(id, caller string) {
	for sub := range h.callers[caller] {
		sub.add(id)
	}
	for sub := range h.all {
		sub.add(id)
	}
}

func (sub *Subscription) add(id string) {
	if len(sub.ids) < maxUnread {
		sub.ids[id] = struct{}{}
	} else {
		sub.lost = true
	}
	sub.signal()
}

func (sub *Subscription) signal() { trySignal(sub.C) }

// maxStale limits the ids that wait for a read. A resync finds the rest.
const maxStale = 20_000

// markStale records that a ticket may have changed in another process. Subscribers are woken after it is read.
func (h *hub) markStale(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.tickets[id]) == 0 && h.multiTicket == 0 {
		return
	}
	if len(h.stale) >= maxStale {
		h.requestResync()
		return
	}
	h.stale[id] = struct{}{}
	trySignal(h.kick)
}

// requestResync asks resyncLoop to read all watched tickets.
func (h *hub) requestResync() { trySignal(h.resync) }

func trySignal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
