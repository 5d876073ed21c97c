package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/db/feed"
)

// ListEvents lists or streams the events of a caller's tickets. Auditors and operators get the events of all tickets.
func (o operations) ListEvents(c echo.Context, p ListEventsParams) error {
	x := exchange.Of(c.Request().Context())
	caller, err := eventScope(x)
	if err != nil {
		return err
	}
	if x.Stream {
		if p.After != "" || p.PageSize != "" {
			return problem.BadParameter("after", "after and page_size do not apply to a stream; use Last-Event-ID")
		}
		return o.streamAll(c, caller, p.LastEventID)
	}
	size, err := parsePage(p.PageSize)
	if err != nil {
		return err
	}
	return o.listEvents(c, caller, p.After, size)
}

// eventScope returns the caller whose events the client may follow, or "" for all callers.
func eventScope(x *exchange.Exchange) (caller string, err error) {
	if x.Person.Name == "" {
		return x.Owner()
	}
	if !x.SeesAll() {
		return "", problem.New(problem.NotOperator, "only callers, auditors and operators can follow all tickets; use /v1/tickets/{id}/events")
	}
	return "", nil
}

// listEvents responds with one page. Without a cursor, the page is empty and carries the current position.
func (o operations) listEvents(c echo.Context, caller, after string, size int) error {
	ctx := c.Request().Context()
	found, next, more, err := o.feeds.Page(ctx, caller, after, size)
	if errors.Is(err, feed.ErrNoHistory) {
		f := problem.New(problem.BadPageToken, "the events after that cursor are not available; start again without it, and read the tickets again")
		f.Items = []problem.Item{{Parameter: "after", Detail: "not a cursor in the available history"}}
		return f
	}
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	out := EventPage{Items: make([]Event, 0, len(found)), NextAfter: next, HasMore: more}
	for _, e := range found {
		out.Items = append(out.Items, renderEvent(e.Event))
	}
	a := privateResponse(out)
	a.header.Set("Vary", "Accept")
	return a.write(c.Response())
}

// streamAll streams the events of one caller's tickets, or of all tickets if caller is "".
func (o operations) streamAll(c echo.Context, caller, lastID string) error {
	ctx, x := requestOf(c)
	w := c.Response()
	return o.streaming(ctx, x, func(ctx context.Context) error {
		if o.gate.Drained() {
			return o.sendEmptyStream(w)
		}
		sub := o.store.Subscribe(feed.Topic{Caller: caller})
		defer sub.Close()
		return o.runFeed(ctx, x, w, sub, caller, lastID)
	})
}

func (o operations) runFeed(ctx context.Context, x *exchange.Exchange, w http.ResponseWriter, sub *feed.Subscription, caller, lastID string) error {
	feed, err := o.feeds.Open(ctx, sub, caller, lastID)
	if err != nil {
		return fmt.Errorf("find the start of the stream: %w", err)
	}
	out, err := o.openEvents(w)
	if err == nil {
		err = feed.Start(ctx, out)
	}
	if err == nil {
		err = o.runStream(ctx, x, sub, out, func() (bool, error) { return false, feed.Send(ctx, out) }, func(now *exchange.Exchange) error {
			if scope, err := eventScope(now); err != nil || scope != caller {
				return errAccessRevoked
			}
			return nil
		})
	}
	return o.endStream(x, err)
}
