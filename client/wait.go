package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Ticket returns the current state of a ticket.
func (c *Client) Ticket(ctx context.Context, id string) (Ticket, error) {
	res, err := c.do(ctx, request{method: http.MethodGet, path: ticketPath(id), safe: true})
	if err != nil {
		return Ticket{}, err
	}
	return readTicket(res)
}

// TicketField decodes one field of a ticket into a value. It also reads the fields that a ticket has only on request, such
// as "your_vote". The value stays unchanged if the ticket lacks the field.
func (c *Client) TicketField(ctx context.Context, id, name string, into any) error {
	res, err := c.do(ctx, request{method: http.MethodGet, path: ticketPath(id) + "?fields=" + url.QueryEscape(name), safe: true})
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(res.body, &fields); err != nil || fields[name] == nil {
		return err
	}
	return json.Unmarshal(fields[name], into)
}

func ticketPath(id string) string { return "/v1/tickets/" + url.PathEscape(id) }

// Wait blocks until the ticket is done and returns it. Use Ticket.Err to check whether it succeeded. Wait survives
// server restarts and network failures. If the context ends first, it returns a *NotDoneError with the last seen
// ticket, and the ticket continues. A refusal, such as ErrNotFound, is returned at once.
func (c *Client) Wait(ctx context.Context, id string) (Ticket, error) {
	t := Ticket{ID: id}
	for {
		next, err := c.Changed(ctx, t.ID, t.Version)
		if next.Version > 0 {
			t = next
		}
		var over *NotDoneError
		if errors.As(err, &over) {
			over.Ticket = t
		}
		if err != nil || t.Done {
			return t, err
		}
	}
}

// Changed blocks until the ticket's version differs from the given one, and returns the ticket. With version 0 it
// returns at once. Errors are as for Wait.
func (c *Client) Changed(ctx context.Context, id string, version int64) (Ticket, error) {
	pause, unheld := firstPause, 0
	for {
		began := c.now()
		t, changed, hint, err := c.ask(ctx, id, version)
		switch {
		case err == nil && changed:
			return t, nil
		case ctx.Err() != nil:
			return Ticket{}, &NotDoneError{TicketError{Ticket{ID: id}}, ctx.Err()}
		case err != nil && (!temporary(err) || version == 0 && errors.Is(err, errAddress)): // one that was right is so again
			return Ticket{}, err
		case err != nil:
			hint, unheld = max(jitter(pause), asked(err)), 0
			pause = min(2*pause, longestPause)
		case c.now().Sub(began) >= c.poll/2:
			hint, unheld, pause = 0, 0, firstPause // it was held for us, and will be again
		default:
			// The server responded without waiting, as it does during a shutdown. Retry at once on another server, but
			// only once in a row.
			if unheld++; unheld == 1 {
				hint = min(hint, time.Second)
			}
		}
		sleep(ctx, hint)
	}
}

// ask polls once. hint is the delay before the next useful poll.
func (c *Client) ask(ctx context.Context, id string, version int64) (t Ticket, changed bool, hint time.Duration, err error) {
	r := request{method: http.MethodGet, path: ticketPath(id), header: make(http.Header)}
	if version > 0 {
		r.wait = c.poll
		r.header.Set("If-None-Match", `"`+strconv.FormatInt(version, 10)+`"`)
		r.header.Set("Prefer", "wait="+strconv.Itoa(int(c.poll/time.Second)))
	}
	res, err := c.once(ctx, r)
	if err != nil {
		return Ticket{}, false, 0, r.explain(err)
	}
	hint = max(retryAfter(res.header, c.now()), time.Second)
	if res.status == http.StatusNotModified {
		return Ticket{}, false, hint, nil
	}
	if res.status >= http.StatusBadRequest {
		return Ticket{}, false, 0, r.explain(problemOf(res.status, res.header, res.body, c.now()))
	}
	t, err = readTicket(res)
	return t, t.Version != version, hint, err
}

// temporary reports whether an error may be temporary.
func temporary(err error) bool {
	var p *ProblemError
	if !errors.As(err, &p) {
		return true
	}
	return p.Status >= http.StatusInternalServerError || (p.Status == http.StatusTooManyRequests && !p.authRateLimited())
}
