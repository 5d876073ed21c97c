package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/invariants"
)

// ticket is what the database says of one, as far as the world outside can know better.
type ticket struct {
	ID, Method, Path, State, Callback string
	// Sending is when it was first written down that the call was about to be made; nil: never.
	Sending *time.Time
}

func readTickets(ctx context.Context, pool *pgxpool.Pool) (map[string]ticket, error) {
	rows, err := pool.Query(ctx, `SELECT t.id, c.method, '/' || c.upstream || c.path, t.state, t.callback_state,
		(SELECT min(at) FROM audit_events e WHERE e.ticket_id = t.id AND e.type = 'ticket.executing')
		FROM tickets t JOIN calls c ON c.ticket_id = t.id`)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[ticket])
	out := make(map[string]ticket, len(all))
	for _, t := range all {
		out[t.ID] = t
	}
	return out, err
}

// compare holds what the database says against what callers, the upstream and the receiver have seen. The
// tickets must have been read before: what is seen may be ahead of them.
func (l *ledger) compare(tickets map[string]ticket) (found []invariants.Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add := func(p invariants.Promise, id, format string, args ...any) {
		found = append(found, invariants.Finding{Promise: p, Ticket: id, Detail: fmt.Sprintf(format, args...)})
	}
	asked := make(map[string]*submission) // by path, which no two have in common
	for _, s := range l.submissions {
		asked[s.Path] = s
		ids := slices.Sorted(maps.Keys(s.Tickets))
		switch {
		case len(ids) > 1:
			add(invariants.Duplicated, ids[1], "one key was answered with %d tickets", len(ids))
		case s.Reused && len(ids) == 1:
			add(invariants.Duplicated, ids[0], "its key was taken for another request")
		}
		for _, id := range ids {
			if t, ok := tickets[id]; !ok {
				add(invariants.Lost, id, "a caller was told of it, and it is not there")
			} else if t.Sending == nil && (t.State == "succeeded" || t.State == "outcome_unknown") {
				add(invariants.Unrecorded, id, "it is %s, and was never sent", t.State)
			}
		}
	}
	for id, t := range tickets {
		if s := asked[t.Path]; s == nil || (len(s.Tickets) > 0 && !s.Tickets[id]) {
			add(invariants.Duplicated, id, "no caller knows of it")
		}
	}
	arrived := l.calls(tickets, asked, add)
	l.told(tickets, add)
	for id, t := range tickets {
		if why := misjudged(t, arrived[id], asked[t.Path]); why != "" {
			add(audit.Guessed, id, "%s", why)
		}
	}
	return found
}

// report takes what was found.
type report func(p invariants.Promise, id, format string, args ...any)

// calls judges what the upstream got, and returns how often it got each ticket.
func (l *ledger) calls(tickets map[string]ticket, asked map[string]*submission, add report) map[string]int {
	times := make(map[string]int)
	for _, a := range l.arrivals {
		times[a.Ticket]++
		t, s := tickets[a.Ticket], asked[a.Path]
		switch {
		case s == nil || a.Method != s.Method || !a.carries(s.Body) || t.Path != a.Path:
			add(audit.Altered, a.Ticket, "the upstream got %s %s %s, which nobody has submitted so", a.Method, a.Path, a.Body)
		case s.Method == "PATCH" || s.Method == "PUT" || (s.Method != "GET" && !s.Approved):
			add(audit.Unapproved, a.Ticket, "the upstream got it, and nobody had said yes")
		case t.Sending == nil || a.At.Before(*t.Sending):
			add(invariants.Unrecorded, a.Ticket, "the upstream got it before it was written down")
		case times[a.Ticket] == 2 && strings.HasPrefix(a.Path, "/billing/"):
			add(audit.Doubled, a.Ticket, "the upstream got it twice")
		}
	}
	return times
}

// told judges what the receiver got: every end that is said to be delivered, and each message always the same.
func (l *ledger) told(tickets map[string]ticket, add report) {
	bodies, ends := make(map[string]string), make(map[string]bool)
	for _, c := range l.callbacks {
		if body, again := bodies[c.ID]; again && body != c.Body {
			add(invariants.Untold, c.Data.TicketID, "the message %s was sent with two contents", c.ID)
		}
		bodies[c.ID] = c.Body
		if c.Taken && c.Data.Done {
			ends[c.Data.TicketID+" "+c.Data.State] = true
		}
	}
	for id, t := range tickets {
		if t.Callback == "delivered" && !ends[id+" "+t.State] {
			add(invariants.Untold, id, "it is said that its caller knows that it is %s, and nobody was told", t.State)
		}
	}
}

// misjudged says what is wrong with how a ticket is said to have ended, given what the upstream did.
func misjudged(t ticket, arrived int, s *submission) string {
	answers := strings.Contains(t.Path, "/ok/") || strings.Contains(t.Path, "/slow/")
	switch {
	case t.State == "succeeded" && (arrived == 0 || !answers):
		return "it is said to have succeeded, and the upstream has not said so"
	case t.State == "failed" && arrived > 0 && !strings.Contains(t.Path, "/error/"):
		return "it is said to have failed, and the upstream has not said so"
	case t.State == "denied" && t.Method != "PATCH" && !strings.Contains(t.Path, budgetPath) && s != nil && !s.Denied:
		return "it is said to be denied, and nobody has done so"
	}
	return ""
}
