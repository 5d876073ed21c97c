package stream

import (
	"context"
	"maps"
	"slices"
	"time"

	"countersign/api/httpstream"
	"countersign/db/feed"
)

const (
	// maxTracked bounds the tickets in Feed.sent. Beyond it, events may be sent twice.
	maxTracked = 4096
	// maxBatch bounds one read by ticket id. A larger backlog is read in transaction order instead.
	maxBatch = 20 * PageSize
	// batchPause keeps a busy feed from running a query for every single event.
	batchPause = 25 * time.Millisecond
)

// Feed sends the events of many tickets to one client.
//
// Transactions commit out of order, so the feed keeps a horizon: every event of a lower transaction has been sent.
// Events at or above the horizon are sent as soon as they are visible, with the horizon as their id. A client that
// reconnects may therefore get them again, but misses none.
type Feed struct {
	feeds   *Feeds
	cursors Cursors
	sub     *feed.Subscription
	caller  string
	start   feed.Mark
	reset   bool // the client's cursor was unusable

	horizon int64
	// sent prevents duplicates above the horizon, by ticket id.
	sent map[string]progress
	// hasHistory is true once an event is known to be below the horizon.
	hasHistory bool
	// firstTx is the lowest transaction that was sent, or 0.
	firstTx int64
}

// progress is the last event sent for a ticket, and the highest transaction among its sent events.
type progress struct{ seq, tx int64 }

// Start sends the events that the client has missed.
func (f *Feed) Start(ctx context.Context, out *httpstream.Events) error {
	if f.reset {
		if err := SendReset(out, "", "the events after that id are not available; read the tickets again"); err != nil {
			return err
		}
	}
	f.hasHistory = f.start.Tx > 0
	out.SetID(f.cursors.Encode(f.start))
	return f.catchUp(ctx, out, f.start)
}

// Send sends the new events of the tickets that the subscription reports, then advances the horizon.
func (f *Feed) Send(ctx context.Context, out *httpstream.Events) error {
	changes := f.sub.Take()
	if changes.Lost {
		return f.catchUp(ctx, out, feed.Mark{Tx: f.horizon})
	}
	for ids := range slices.Chunk(changes.IDs, PageSize) {
		if err := f.sendTickets(ctx, out, ids); err != nil {
			return err
		}
	}
	if changes.Horizon > f.horizon {
		f.advance(changes.Horizon)
		out.SetID(f.horizonCursor())
	}
	if len(changes.IDs) == 0 {
		return nil
	}
	if err := out.Flush(); err != nil {
		return err
	}
	pause := time.NewTimer(batchPause)
	defer pause.Stop()
	select {
	case <-pause.C:
	case <-ctx.Done():
	}
	return nil
}

// catchUp sends the events after mark in transaction order, up to the database's horizon.
func (f *Feed) catchUp(ctx context.Context, out *httpstream.Events, mark feed.Mark) error {
	for more := true; more; {
		found, next, hasMore, err := f.feeds.readHistory(ctx, f.caller, mark)
		if err != nil {
			return err
		}
		for _, e := range found {
			if e.Seq <= f.sent[e.TicketID].seq {
				continue
			}
			f.noteTx(e.Tx)
			id := f.cursors.Encode(feed.Mark{Tx: e.Tx, TicketID: e.TicketID, Seq: e.Seq})
			if err := out.Event(id, string(EventName(e.Type)), f.feeds.render(e.Event)); err != nil {
				return err
			}
		}
		mark, more = next, hasMore
		out.SetID(f.cursors.Encode(mark))
		if err := out.Flush(); err != nil {
			return err
		}
	}
	f.advance(mark.Tx)
	return nil
}

// sendTickets sends these tickets' unsent events at or above the horizon.
func (f *Feed) sendTickets(ctx context.Context, out *httpstream.Events, ids []string) error {
	bounded, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	found, err := f.feeds.store.EventsOf(bounded, f.caller, ids, f.horizon, maxBatch)
	if err != nil {
		return err
	}
	if len(found) == maxBatch {
		return f.catchUp(ctx, out, feed.Mark{Tx: f.horizon})
	}
	id := f.horizonCursor()
	for _, e := range found {
		f.noteTx(e.Tx)
		before := f.sent[e.TicketID]
		if e.Seq <= before.seq {
			continue
		}
		if len(f.sent) < maxTracked || before.seq > 0 {
			f.sent[e.TicketID] = progress{seq: e.Seq, tx: max(e.Tx, before.tx)}
		}
		if err := out.Event(id, string(EventName(e.Type)), f.feeds.render(e.Event)); err != nil {
			return err
		}
	}
	return nil
}

// horizonCursor returns the cursor of the horizon. An open transaction anywhere in the cluster can hold the horizon below
// the very first event. That would look like pruned history, so the cursor of the beginning is used instead.
func (f *Feed) horizonCursor() string {
	f.hasHistory = f.hasHistory || f.firstTx > 0 && f.firstTx < f.horizon
	if !f.hasHistory {
		return f.cursors.Encode(feed.Mark{})
	}
	return f.cursors.Encode(feed.Mark{Tx: f.horizon})
}

func (f *Feed) noteTx(tx int64) {
	if f.firstTx == 0 || tx < f.firstTx {
		f.firstTx = tx
	}
}

// advance raises the horizon and forgets the tickets whose sent events are all below it.
func (f *Feed) advance(horizon int64) {
	f.horizon = max(f.horizon, horizon)
	maps.DeleteFunc(f.sent, func(_ string, p progress) bool { return p.tx < f.horizon })
}
