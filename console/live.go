package console

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"countersign/db"
	"countersign/internal/httpstream"
)

const (
	// heartbeat is how often a live view shows that it is alive, and its reader is looked at
	// again.
	heartbeat = 15 * time.Second
	// writeWithin bounds one write: who does not read is let go.
	writeWithin = 20 * time.Second
	// maxStreams bounds the live views of one person.
	maxStreams = 20
)

// streams counts the live views of everybody.
type streams struct {
	mu      sync.Mutex
	open    map[string]int
	once    sync.Once
	closing chan struct{}
}

func (s *streams) close() { s.once.Do(func() { close(s.closing) }) }

// take gives a person one more, false when they have too many.
func (s *streams) take(name string) bool {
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

func (s *streams) give(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[name]--; s.open[name] <= 0 {
		delete(s.open, name)
	}
}

var errTooManyStreams = &failure{http.StatusTooManyRequests, "Too many pages are open", "Close some of them, or reload this page to see updates."}

// live tells a page each time its ticket has changed, as server-sent events that carry the new
// version and nothing else: what there is to see, the page reads as any visitor does.
func (v *visit) live() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.streams.take(v.name) {
		return errTooManyStreams
	}
	defer v.streams.give(v.name)
	ctx, cancel := context.WithCancel(v.ctx())
	defer cancel()
	go func() {
		select {
		case <-v.streams.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	sub := v.c.Store.Subscribe(db.Topic{Ticket: t.ID})
	defer sub.Close()
	seen, err := strconv.ParseInt(v.r.URL.Query().Get("v"), 10, 64)
	if err != nil {
		seen = t.Version
	}
	now, _, err := v.c.Store.Version(ctx, db.Ref{ID: t.ID}) // what changed before we listened
	if err != nil {
		return err
	}
	return v.follow(ctx, sub, t.ID, seen, now)
}

// follow writes until its reader has gone, may not read any more, or the service stops. The
// answer has begun, so what goes wrong ends it, and the browser comes back.
func (v *visit) follow(ctx context.Context, sub *db.Subscription, id string, seen, version int64) error {
	out, err := httpstream.OpenEvents(v.w, writeWithin)
	if err != nil || version > seen && !sendChanged(out, version) {
		return nil //nolint:nilerr // the reader has gone
	}
	for {
		wait, stop := context.WithTimeout(ctx, heartbeat)
		change, err := sub.Next(wait, version)
		stop()
		switch {
		case ctx.Err() != nil || errors.Is(err, db.ErrUnavailable):
			return nil //nolint:nilerr // the reader has gone, or the service stops
		case err == nil && change.Version > version:
			version = change.Version
			if !sendChanged(out, version) {
				return nil
			}
		case !v.still(id) || out.Heartbeat() != nil: //nolint:contextcheck // a visit carries its request, and that its context
			return nil //nolint:nilerr // the reader has gone or lost access
		}
	}
}

// sendChanged sends the ticket's new version, and reports whether the reader took it.
func sendChanged(out *httpstream.Events, version int64) bool {
	return out.Event("", "changed", version) == nil && out.Flush() == nil
}

// still reports whether the reader may go on, under the configuration of now.
func (v *visit) still(id string) bool {
	again := v.again()
	if again == nil {
		return false
	}
	t, err := v.c.Store.Ticket(v.ctx(), db.Ref{ID: id})
	return err == nil && again.sees(t)
}

// again is the same visit as it would be now, nil when its session is over.
func (v *visit) again() *visit {
	again := &visit{Console: v.Console, w: discard{}, r: v.r, config: v.c.Policy(), now: v.c.Now(), streaming: true}
	if again.config == nil || again.recognise() != nil || again.name != v.name {
		return nil
	}
	return again
}

// discard takes the headers of somebody whose answer has begun.
type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(b []byte) (int, error) { return len(b), nil }
func (discard) WriteHeader(int)             {}
