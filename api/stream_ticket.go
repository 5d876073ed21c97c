package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/httpstream"
	"countersign/api/stream"
	"countersign/approvals"
	"countersign/db/feed"
	"countersign/db/tickets"
)

// ticketStream sends the events of one ticket to one client.
type ticketStream struct {
	o     operations
	x     *exchange.Exchange
	ref   tickets.Ref
	sub   *feed.Subscription
	after int64 // the last event that was sent
}

// streamTicket streams a ticket's events after lastID. The stream ends after the final event.
func (o operations) streamTicket(c echo.Context, ref tickets.Ref, lastID string) error {
	ctx, x := requestOf(c)
	after, err := parseLastID(lastID)
	if err != nil {
		return err
	}
	w := c.Response()
	return o.streaming(ctx, x, func(ctx context.Context) error {
		if o.gate.Drained() {
			return o.sendEmptyStream(w)
		}
		t := &ticketStream{o: o, x: x, ref: ref, after: after, sub: o.store.Subscribe(feed.Topic{Ticket: ref.ID})}
		defer t.sub.Close()
		return t.run(ctx, w)
	})
}

// parseLastID parses a Last-Event-ID, which is a sequence number.
func parseLastID(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, badHeader("Last-Event-ID", "must be the id of an event of this stream")
	}
	return n, nil
}

func (t *ticketStream) run(ctx context.Context, w http.ResponseWriter) error {
	first, stop := context.WithTimeout(ctx, stream.ReadTimeout)
	version, state, err := t.o.store.Version(first, t.ref)
	stop()
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", t.ref.ID, err)
	}
	if state.Final() && t.after == version {
		w.Header().Set("Vary", "Accept")
		w.WriteHeader(http.StatusNoContent) // tells an EventSource not to reconnect
		return nil
	}
	out, err := t.o.openEvents(w)
	if err == nil && t.after > version {
		t.after, err = 0, stream.SendReset(out, "0", "the ticket has no event "+strconv.FormatInt(t.after, 10))
	}
	if err == nil {
		err = t.o.runStream(ctx, t.x, t.sub, out, func() (bool, error) { return t.send(ctx, out, &version) },
			func(now *exchange.Exchange) error { return t.checkVisible(ctx, now) })
	}
	return t.o.endStream(t.x, err)
}

// send writes the new events and reports whether the stream is finished.
func (t *ticketStream) send(ctx context.Context, out *httpstream.Events, version *int64) (done bool, err error) {
	if c, past := t.sub.Past(*version); c.Gone {
		return true, nil
	} else if past {
		*version = c.Version
	}
	for t.after < *version {
		events, err := t.read(ctx)
		if err != nil || len(events) == 0 {
			return true, err
		}
		if events[0].Seq > t.after+1 {
			if err := stream.SendReset(out, "", "earlier events were pruned"); err != nil {
				return true, err
			}
		}
		for _, e := range events {
			if err := out.Event(strconv.FormatInt(e.Seq, 10), string(stream.EventName(e.Type)), renderEvent(e)); err != nil {
				return true, err
			}
			t.after, done = e.Seq, e.State.Final()
		}
		if err := out.Flush(); err != nil {
			return true, err
		}
	}
	return done, nil
}

func (t *ticketStream) read(ctx context.Context) ([]approvals.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, stream.ReadTimeout)
	defer cancel()
	// Ownership was checked when the stream was opened, and it never changes.
	return t.o.store.Events(ctx, tickets.Ref{ID: t.ref.ID}, t.after, stream.PageSize)
}

// checkVisible returns errAccessRevoked if a new configuration hides the ticket from the person.
func (t *ticketStream) checkVisible(ctx context.Context, now *exchange.Exchange) error {
	if now.Person.Name == "" || now.Config == t.x.Config {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stream.ReadTimeout)
	defer cancel()
	ticket, err := t.o.store.Ticket(ctx, tickets.Ref{ID: t.ref.ID})
	if err == nil && !now.Sees(ticket) {
		err = errAccessRevoked
	}
	return err
}
