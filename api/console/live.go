package console

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"countersign/api/httpstream"
	"countersign/db/feed"
	"countersign/db/tickets"
)

const (
	// heartbeat is how often a live view sends a keep-alive and checks the visitor's access again.
	heartbeat = 15 * time.Second
	// writeTimeout bounds one write. A client that does not read is disconnected.
	writeTimeout = 20 * time.Second
	// maxStreams bounds the live views of one person.
	maxStreams = 20
)

// streams counts the live views of each person.
type streams struct {
	mu      sync.Mutex
	open    map[string]int
	once    sync.Once
	closing chan struct{}
}

func (s *streams) close() { s.once.Do(func() { close(s.closing) }) }

// acquire counts a new live view. It returns false if the person has too many.
func (s *streams) acquire(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = make(map[string]int)
	}
	if s.open[name] >= maxStreams {
		return false
	}
	s.open[name]++
	return true
}

func (s *streams) release(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[name]--; s.open[name] <= 0 {
		delete(s.open, name)
	}
}

var errTooManyStreams = &failure{http.StatusTooManyRequests, "Too many pages are open", "Close some of them, or reload this page to see updates."}

// live sends a server-sent event for each change of a ticket. An event holds only the new version. The script then
// fetches the page, with the usual access checks.
func (v *visit) live() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.streams.acquire(v.name) {
		return errTooManyStreams
	}
	defer v.streams.release(v.name)
	ctx, cancel := context.WithCancel(v.ctx())
	defer cancel()
	go func() {
		select {
		case <-v.streams.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	sub := v.store.Subscribe(feed.Topic{Ticket: t.ID})
	defer sub.Close()
	seen, err := strconv.ParseInt(v.r.URL.Query().Get("v"), 10, 64)
	if err != nil {
		seen = t.Version
	}
	now, _, err := v.store.Version(ctx, tickets.Ref{ID: t.ID}) // catches a change from before the subscription
	if err != nil {
		return err
	}
	return v.streamChanges(ctx, sub, t.ID, seen, now)
}

// streamChanges sends changes until the client disconnects or loses access, or the service stops. The response has begun, so
// an error only ends it, and the browser reconnects.
func (v *visit) streamChanges(ctx context.Context, sub *feed.Subscription, id string, seen, version int64) error {
	out, err := httpstream.OpenEvents(v.w, writeTimeout)
	if err != nil || version > seen && !sendChanged(out, version) {
		return nil // the client has disconnected
	}
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for {
		sub.Past(version) // a resync then signals only a change
		select {
		case <-ctx.Done():
			return nil
		case <-v.store.Closed():
			return nil
		case <-tick.C:
			if !v.stillSees(id) || out.Heartbeat() != nil { //nolint:contextcheck // the visit's request holds the context
				return nil // the client has disconnected or lost access
			}
		case <-sub.C:
			change, past := sub.Past(version)
			version = max(version, change.Version)
			changed := past || change.State.Final() // a finding need not raise the version
			if change.Gone || changed && !sendChanged(out, version) {
				return nil
			}
		}
	}
}

// sendChanged sends the ticket's new version, and reports whether the write succeeded.
func sendChanged(out *httpstream.Events, version int64) bool {
	return out.Event("", "changed", version) == nil && out.Flush() == nil
}

// stillSees reports whether the visitor can still see the ticket under the current configuration.
func (v *visit) stillSees(id string) bool {
	again := v.refreshed()
	if again == nil {
		return false
	}
	t, err := v.store.Ticket(v.ctx(), tickets.Ref{ID: id})
	return err == nil && again.sees(t)
}

// refreshed returns the visit with the current configuration and session, or nil if the session has ended.
func (v *visit) refreshed() *visit {
	again := &visit{Console: v.Console, w: discard{}, r: v.r, config: v.c.Policy(), now: v.c.Now(), streaming: true}
	if again.config == nil || again.loadSession() != nil || again.name != v.name {
		return nil
	}
	return again
}

// discard drops the cookies that are set after the response has begun.
type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(b []byte) (int, error) { return len(b), nil }
func (discard) WriteHeader(int)             {}
