// Package stream reads the events of many tickets for /v1/events, as pages or as a live feed. It tracks each client's
// position, so that no event is missed. Authentication and HTTP errors are left to package api.
package stream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"countersign/api/httpstream"
	"countersign/approvals"
	"countersign/db/feed"
)

const (
	// ReadTimeout bounds one database read of a stream.
	ReadTimeout = 15 * time.Second
	// PageSize is how many events a stream reads at a time.
	PageSize = 100
	// maxCatchingUp bounds how many feeds read old events at once.
	maxCatchingUp = 4
)

// Store is the part of [db.Store] that feeds use.
type Store interface {
	Here(ctx context.Context) (feed.Mark, error)
	Follows(ctx context.Context, m feed.Mark) error
	EventsAfter(ctx context.Context, caller string, after feed.Mark, limit int) ([]feed.Written, feed.Mark, bool, error)
	EventsOf(ctx context.Context, caller string, ids []string, tx int64, limit int) ([]feed.Written, error)
	Secret(ctx context.Context, name string) ([]byte, error)
}

// Feeds holds what the feeds of one server share. It is safe for concurrent use.
type Feeds struct {
	store      Store
	render     func(approvals.Event) any
	catchingUp chan struct{} // semaphore

	mu      sync.Mutex
	cursors *Cursors // nil until first needed
}

// NewFeeds returns Feeds that send each event as the JSON of render's result.
func NewFeeds(store Store, render func(approvals.Event) any) *Feeds {
	return &Feeds{store: store, render: render, catchingUp: make(chan struct{}, maxCatchingUp)}
}

func (fs *Feeds) loadCursors(ctx context.Context) (Cursors, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.cursors == nil {
		key, err := fs.store.Secret(ctx, "event-places")
		if err != nil {
			return Cursors{}, fmt.Errorf("read the database's id: %w", err)
		}
		fs.cursors = (*Cursors)(key)
	}
	return *fs.cursors, nil
}

// Page returns a caller's events after a cursor, and the next cursor. An empty caller means all callers. An empty cursor
// yields no events and the current position. An unusable cursor is [feed.ErrNoHistory].
func (fs *Feeds) Page(ctx context.Context, caller, after string, size int) (events []feed.Written, next string, more bool, err error) {
	cursors, err := fs.loadCursors(ctx)
	if err != nil {
		return nil, "", false, err
	}
	var mark feed.Mark
	if after == "" {
		mark, err = fs.store.Here(ctx)
	} else if mark, err = cursors.Decode(after); err == nil {
		events, mark, more, err = fs.store.EventsAfter(ctx, caller, mark, size)
	}
	return events, cursors.Encode(mark), more, err
}

// Open returns a feed that starts after lastID, or now if lastID is empty or unusable. Sub must already be subscribed to
// the caller's tickets, or events could be missed.
func (fs *Feeds) Open(ctx context.Context, sub *feed.Subscription, caller, lastID string) (*Feed, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	cursors, err := fs.loadCursors(ctx)
	if err != nil {
		return nil, err
	}
	f := &Feed{feeds: fs, cursors: cursors, sub: sub, caller: caller, sent: make(map[string]progress)}
	if lastID != "" {
		if f.start, err = cursors.Decode(lastID); err == nil {
			err = fs.store.Follows(ctx, f.start)
		}
		if !errors.Is(err, feed.ErrNoHistory) {
			return f, err
		}
		f.reset = true
	}
	f.start, err = fs.store.Here(ctx)
	return f, err
}

// readHistory reads one page of old events.
func (fs *Feeds) readHistory(ctx context.Context, caller string, after feed.Mark) ([]feed.Written, feed.Mark, bool, error) {
	select {
	case fs.catchingUp <- struct{}{}:
		defer func() { <-fs.catchingUp }()
	case <-ctx.Done():
		return nil, after, false, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return fs.store.EventsAfter(ctx, caller, after, PageSize)
}

// SendReset tells the client to discard the events that it has seen.
func SendReset(out *httpstream.Events, id, reason string) error {
	return out.Event(id, "reset", map[string]string{"reason": reason})
}
