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
	"countersign/db/invariants"
)

// ticket has the fields of a stored ticket that the peers can check.
type ticket struct {
	ID, Method, Path, State, Callback string
	// Sending is the time of the first send intent, or nil.
	Sending *time.Time
}

func readTickets(ctx context.Context, pool *pgxpool.Pool) (map[string]ticket, error) {
	rows, err := pool.Query(ctx, `SELECT t.id, c.method, '/' || c.upstream || c.path, t.state, t.callback_state,
		(SELECT min(at) FROM audit_events e WHERE e.ticket_id = t.id AND e.type = 'ticket.executing')
		FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE c.method <> 'RUN' AND NOT starts_with(c.path, $1)`, recoveredPath) // a run's own ticket sends nothing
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

// compare checks the stored tickets against what the callers, the upstream and the receiver saw. Read the tickets
// first: the observations may be newer than they are, but not older.
func (l *observed) compare(tickets map[string]ticket) (found []invariants.Finding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add := func(p invariants.Promise, id, format string, args ...any) {
		found = append(found, invariants.Finding{Promise: p, Ticket: id, Detail: fmt.Sprintf(format, args...)})
	}
	submitted := make(map[string]*submission) // by path, which is unique
	for _, s := range l.submissions {
		submitted[s.Path] = s
		ids := slices.Sorted(maps.Keys(s.Tickets))
		switch {
		case len(ids) > 1:
			add(invariants.Duplicated, ids[1], "one key returned %d tickets", len(ids))
		case s.Reused && len(ids) == 1:
			add(invariants.Duplicated, ids[0], "its key was accepted for a different request")
		}
		for _, id := range ids {
			if t, ok := tickets[id]; !ok {
				add(invariants.Lost, id, "a caller got its id, but it is not stored")
			} else if t.Sending == nil && (t.State == "succeeded" || t.State == "outcome_unknown") {
				add(invariants.Unrecorded, id, "it is %s, and was never sent", t.State)
			}
		}
	}
	for id, t := range tickets {
		if s := submitted[t.Path]; s == nil || (len(s.Tickets) > 0 && !s.Tickets[id]) {
			add(invariants.Duplicated, id, "no caller got its id")
		}
	}
	arrived := l.checkCalls(tickets, submitted, add)
	l.checkCallbacks(tickets, add)
	for id, t := range tickets {
		if why := wrongOutcome(t, arrived[id], submitted[t.Path]); why != "" {
			add(audit.Guessed, id, "%s", why)
		}
	}
	return found
}

// report records a finding.
type report func(p invariants.Promise, id, format string, args ...any)

// checkCalls checks the calls that the upstream got, and returns their number by ticket.
func (l *observed) checkCalls(tickets map[string]ticket, submitted map[string]*submission, add report) map[string]int {
	times := make(map[string]int)
	for _, a := range l.arrivals {
		times[a.Ticket]++
		t, s := tickets[a.Ticket], submitted[a.Path]
		switch {
		case s == nil || a.Method != s.Method || !a.carries(s.Body) || t.Path != a.Path:
			add(audit.Altered, a.Ticket, "the upstream got %s %s %s, which no caller submitted", a.Method, a.Path, a.Body)
		case s.Method == "PATCH" || s.Method == "PUT" || (s.Method != "GET" && !s.Approved):
			add(audit.Unapproved, a.Ticket, "the upstream got it without an approval")
		case t.Sending == nil || a.At.Before(*t.Sending):
			add(invariants.Unrecorded, a.Ticket, "the upstream got it before the send intent")
		case times[a.Ticket] == 2 && strings.HasPrefix(a.Path, "/billing/"):
			add(audit.Doubled, a.Ticket, "the upstream got it twice")
		}
	}
	return times
}

// checkCallbacks checks that every delivered callback arrived, and that a repeated message has the same body.
func (l *observed) checkCallbacks(tickets map[string]ticket, add report) {
	bodies, ends := make(map[string]string), make(map[string]bool)
	for _, c := range l.callbacks {
		if body, again := bodies[c.ID]; again && body != c.Body {
			add(invariants.Untold, c.Data.TicketID, "the message %s was sent with two different bodies", c.ID)
		}
		bodies[c.ID] = c.Body
		if c.Taken && c.Data.Done {
			ends[c.Data.TicketID+" "+c.Data.State] = true
		}
	}
	for id, t := range tickets {
		if t.Callback == "delivered" && !ends[id+" "+t.State] {
			add(invariants.Untold, id, "its callback for %s is marked delivered, but did not arrive", t.State)
		}
	}
}

// wrongOutcome explains why the state of a ticket contradicts what the upstream did, or returns "".
func wrongOutcome(t ticket, arrived int, s *submission) string {
	responds := strings.Contains(t.Path, "/ok/") || strings.Contains(t.Path, "/slow/")
	switch {
	case t.State == "succeeded" && (arrived == 0 || !responds):
		return "it succeeded without a successful response"
	case t.State == "failed" && arrived > 0 && !strings.Contains(t.Path, "/error/"):
		return "it failed without an error from the upstream"
	case t.State == "denied" && t.Method != "PATCH" && !strings.Contains(t.Path, budgetPath) && s != nil && !s.Denied:
		return "it is denied, but no approver denied it"
	}
	return ""
}
