package main

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/invariants"
)

// consistent returns observations and tickets that agree.
func consistent() (*observed, map[string]ticket) {
	sending := time.Unix(1_800_000_000, 0)
	l := &observed{mu: &sync.Mutex{}}
	tickets := make(map[string]ticket)
	for _, s := range []struct{ id, method, path, state string }{
		{"a", "DELETE", "/billing/ok/1", "succeeded"},
		{"b", "GET", "/billing/cut/2", "outcome_unknown"},
		{"c", "DELETE", "/billing/error/3", "failed"},
		{"d", "PATCH", "/billing/ok/4", "denied"},
	} {
		l.submissions = append(l.submissions, &submission{Key: s.id, Method: s.method, Path: s.path, Body: "{}", Tickets: map[string]bool{s.id: true}, Approved: s.method == "DELETE"})
		t := ticket{ID: s.id, Method: s.method, Path: s.path, State: s.state, Callback: "delivered"}
		if s.state != "denied" {
			t.Sending = &sending
			l.arrivals = append(l.arrivals, arrival{Ticket: s.id, Method: s.method, Path: s.path, Body: "{}", At: sending.Add(time.Millisecond)})
		}
		c := callback{ID: "msg_" + s.id, Body: s.id, Taken: true}
		c.Data.TicketID, c.Data.State, c.Data.Done = s.id, s.state, true
		l.callbacks = append(l.callbacks, c)
		tickets[s.id] = t
	}
	return l, tickets
}

func TestCompareAcceptsConsistentObservations(t *testing.T) {
	t.Parallel()
	l, tickets := consistent()
	require.Empty(t, l.compare(tickets))
	l.arrivals[1].Body, l.arrivals[1].Missing = "", 2
	require.Empty(t, l.compare(tickets), "a request whose body was cut off")
}

func TestCompareFindsEachViolation(t *testing.T) {
	t.Parallel()
	change := func(tickets map[string]ticket, id string, f func(t *ticket)) {
		x := tickets[id]
		f(&x)
		tickets[id] = x
	}
	for _, test := range []struct {
		name    string
		promise invariants.Promise
		harm    func(l *observed, tickets map[string]ticket)
	}{
		{"an accepted ticket is gone", invariants.Lost, func(_ *observed, tickets map[string]ticket) {
			delete(tickets, "d")
		}},
		{"a key with two tickets", invariants.Duplicated, func(l *observed, _ map[string]ticket) { l.submissions[0].Tickets["b"] = true }},
		{"a key that was accepted for a different request", invariants.Duplicated, func(l *observed, _ map[string]ticket) { l.submissions[0].Reused = true }},
		{"a second ticket that no caller got", invariants.Duplicated, func(_ *observed, tickets map[string]ticket) {
			tickets["e"] = ticket{ID: "e", Method: "PATCH", Path: "/billing/ok/4", State: "denied"}
		}},
		{"a second call", audit.Doubled, func(l *observed, _ map[string]ticket) { l.arrivals = append(l.arrivals, l.arrivals[0]) }},
		{"a call without an approval", audit.Unapproved, func(l *observed, _ map[string]ticket) { l.submissions[0].Approved = false }},
		{"another body", audit.Altered, func(l *observed, _ map[string]ticket) { l.arrivals[0].Body = `{"n":2}` }},
		{"half a body that passes for whole", audit.Altered, func(l *observed, _ map[string]ticket) { l.arrivals[0].Body = "{" }},
		{"half of another body", audit.Altered, func(l *observed, _ map[string]ticket) { l.arrivals[0].Body, l.arrivals[0].Missing = "[", 1 }},
		{"a call before its record", invariants.Unrecorded, func(l *observed, _ map[string]ticket) { l.arrivals[0].At = time.Unix(0, 0) }},
		{"a success without a response", audit.Guessed, func(l *observed, tickets map[string]ticket) {
			change(tickets, "b", func(t *ticket) { t.State = "succeeded" })
			l.callbacks[1].Data.State = "succeeded"
		}},
		{"a failure without a response", audit.Guessed, func(l *observed, tickets map[string]ticket) {
			change(tickets, "b", func(t *ticket) { t.State = "failed" })
			l.callbacks[1].Data.State = "failed"
		}},
		{"a callback that did not arrive", invariants.Untold, func(l *observed, _ map[string]ticket) { l.callbacks = l.callbacks[1:] }},
		{"a callback that was refused", invariants.Untold, func(l *observed, _ map[string]ticket) { l.callbacks[0].Taken = false }},
		{"a message that has changed", invariants.Untold, func(l *observed, _ map[string]ticket) {
			again := l.callbacks[0]
			again.Body = "another"
			l.callbacks = append(l.callbacks, again)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			l, tickets := consistent()
			test.harm(l, tickets)
			found := l.compare(tickets)
			require.NotEmpty(t, found)
			for _, f := range found {
				require.Equal(t, test.promise, f.Promise, "%+v", found)
			}
		})
	}
}
