package jobstest

import (
	"context"
	"net/url"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/feed"
	"countersign/db/tickets"
	"countersign/internal/egress"
	"countersign/test/settle"
)

// Call is a request to be submitted; plan changes what the rules say of it.
type Call struct {
	Method string
	Path   string // "" for /customers/42
	Body   string
	Quiet  bool // no callback
	Events []approvals.EventType
	Header approvals.Header
	Plan   func(*approvals.Plan)
	After  time.Duration // not before that much later; 0: at once
	Within time.Duration // replaces execute_within, and is not stretched
	Behalf string        // whom it is made for
	Direct bool          // without a job of its own
	Caller string        // "" for payroll-bot
	To     string        // the upstream; "" for that of the shape
	Tell   string        // where callbacks go; "" for the receiver of the shape
}

func (w *World) Request(c Call) tickets.SubmitRequest {
	w.TB.Helper()
	id, err := uuid.NewV7()
	require.NoError(w.TB, err)
	config := w.Config.Load()
	caller, ok := config.Caller(Or(c.Caller, CallerName))
	require.True(w.TB, ok)
	s := approvals.Submission{
		ID: approvals.TicketID(id), Caller: caller.Name, OnBehalfOf: c.Behalf, Justification: "for the test",
		Call: approvals.Call{Upstream: Or(c.To, Or(w.Shape.Name, "billing")), Method: Or(c.Method, "DELETE"), Path: Or(c.Path, "/customers/42"), Body: []byte(c.Body)},
	}
	if c.Header.Name != "" {
		s.Call.Headers = []approvals.Header{c.Header}
	}
	if !c.Quiet {
		s.Callback = &approvals.Callback{URL: Or(c.Tell, w.Shape.Receiver) + "/hook", Events: c.Events}
		if u, err := url.Parse(s.Callback.URL); err == nil {
			e, _ := caller.Endpoint(egress.Origin(u))
			s.Callback.Payload = e.Payload
		}
	}
	now := time.Now() //nolint:forbidigo // compared with the database's clock, on this machine
	if c.After > 0 {
		s.NotBefore = now.Add(dbtest.Stretch(c.After))
	}
	plan := config.Plan(caller, c.Behalf, s.Call, now)
	if c.Plan != nil {
		c.Plan(&plan)
		stretch(&plan)
	}
	if c.Within > 0 {
		plan.ExecuteWithin = c.Within
	}
	return tickets.SubmitRequest{
		Submission: s, Plan: plan, Directory: config.Directory().At(now),
		Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: s.ID}, Direct: c.Direct,
	}
}

// stretch lengthens a plan's short durations on a busy machine. The tests that use them do not measure speed.
func stretch(p *approvals.Plan) {
	times := []*time.Duration{&p.ExpiresIn, &p.ExecuteWithin}
	for i := range p.Stages {
		times = append(times, &p.Stages[i].RemindEvery)
		for j := range p.Stages[i].Escalate {
			times = append(times, &p.Stages[i].Escalate[j].After)
		}
	}
	for _, d := range times {
		if *d < time.Minute {
			*d = dbtest.Stretch(*d)
		}
	}
}

func (w *World) Submit(c Call) approvals.Ticket {
	w.TB.Helper()
	res, err := w.Store.Submit(w.TB.Context(), w.Request(c))
	require.NoError(w.TB, err, "submit")
	return res.Ticket
}

func (w *World) Decide(id, person string, verdict approvals.Verdict) approvals.Ticket {
	w.TB.Helper()
	dir := w.Config.Load().Directory()
	actor := approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "slack"}
	comment := ""
	if verdict != approvals.Approve {
		comment = "because of the test" // rules ask for one
	}
	return w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: person, Verdict: verdict, Comment: comment, Stage: t.Stage, Digest: t.Digest}
		return t.Decide(actor, d, dir, now)
	})
}

func (w *World) Advance(id string, verb tickets.Decide) approvals.Ticket {
	w.TB.Helper()
	t, err := w.Store.Advance(w.TB.Context(), tickets.Ref{ID: id}, verb)
	require.NoError(w.TB, err, "advance %s", id)
	return t
}

func (w *World) Ticket(id string) approvals.Ticket {
	w.TB.Helper()
	t, err := w.Store.Ticket(w.TB.Context(), tickets.Ref{ID: id})
	require.NoError(w.TB, err, "read %s", id)
	return t
}

// Await waits until a ticket is as wanted, and returns it.
func (w *World) Await(id, what string, want func(approvals.Ticket) bool) approvals.Ticket {
	w.TB.Helper()
	ctx, cancel := context.WithTimeout(w.TB.Context(), Patience)
	defer cancel()
	changes := w.Store.Subscribe(feed.Topic{Ticket: id})
	defer changes.Close()
	for {
		t := w.Ticket(id)
		if want(t) {
			return t
		}
		quick, stop := context.WithTimeout(ctx, 250*time.Millisecond) // other processes change it, too
		_, err := changes.Next(quick, t.Version)
		stop()
		if ctx.Err() != nil {
			w.TB.Fatalf("waiting until %s is %s: it is %s, callback %s, problem %v, events %v (last: %v)",
				id, what, t.State, t.CallbackState, t.Problem, w.Trail(id), err)
		}
	}
}

func (w *World) AwaitState(id string, s approvals.State) {
	w.TB.Helper()
	w.Await(id, string(s), func(t approvals.Ticket) bool { return t.State == s })
}

// AwaitTold waits until a ticket and its callback are in these states.
func (w *World) AwaitTold(id string, s approvals.State, c approvals.CallbackState) approvals.Ticket {
	w.TB.Helper()
	return w.Await(id, string(s)+" and "+string(c), func(t approvals.Ticket) bool {
		return t.State == s && t.CallbackState == c
	})
}

func (w *World) Trail(id string) []approvals.EventType {
	w.TB.Helper()
	entries, err := dbtest.Entries(w.TB.Context(), w.Store, id)
	require.NoError(w.TB, err)
	out := make([]approvals.EventType, 0, len(entries))
	for _, e := range entries {
		out = append(out, e.Event.Type)
	}
	return out
}

// RequireWhole asserts that a ticket's chain verifies and that its events fold to its row,
// and returns the events.
func (w *World) RequireWhole(id string) []approvals.Event {
	w.TB.Helper()
	var entries []audit.Entry
	var t approvals.Ticket
	dbtest.Eventually(w.TB, "the row and the trail are read at one moment", func() bool { // a card may be noted in between
		var err error
		entries, err = dbtest.Entries(w.TB.Context(), w.Store, id)
		require.NoError(w.TB, err, "read the trail of %s", id)
		t = w.Ticket(id)
		return t.Version == int64(len(entries))
	})
	require.NoError(w.TB, audit.VerifyChain(id, entries, dbtest.Keyring(w.TB)), "verify the trail of %s", id)
	events := make([]approvals.Event, 0, len(entries))
	for _, e := range entries {
		events = append(events, e.Event)
	}
	t = t.Folded()
	// A row does not distinguish an empty list from none.
	require.Empty(w.TB, cmp.Diff(t, approvals.Replay(events), cmpopts.EquateEmpty()), "the stored ticket %s against the fold of its events", id)
	return events
}

// RequireEvents asserts a whole trail of exactly these events.
func (w *World) RequireEvents(id string, types ...approvals.EventType) {
	w.TB.Helper()
	w.RequireWhole(id)
	require.Equal(w.TB, types, dbtest.WithoutUsedClaims(w.Trail(id)), "events of %s", id)
}

// Claims counts how often a ticket was claimed, with or without a send intent.
func Claims(events []approvals.Event) int { return int(approvals.Replay(events).Epoch) }

// Count counts events of a type.
func Count(events []approvals.Event, typ approvals.EventType) (n int) {
	for _, e := range events {
		if e.Type == typ {
			n++
		}
	}
	return n
}

func (w *World) Events(id string) []approvals.Event {
	w.TB.Helper()
	out, err := w.Store.Events(w.TB.Context(), tickets.Ref{ID: id}, 0, 1000)
	require.NoError(w.TB, err)
	return out
}

func (w *World) Cancel(id string) {
	w.TB.Helper()
	w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: CallerName, Via: "api"}, "changed my mind", now)
	})
}

func (w *World) BreakGlass(id, comment string) {
	w.TB.Helper()
	dir := w.Config.Load().Directory()
	w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "chen", Via: "slack"},
			approvals.Decision{Person: "chen", Verdict: approvals.GlassBroken, Stage: t.Stage, Digest: t.Digest, Comment: comment}, dir, now)
	})
}

func (w *World) Ask(id, person, text string) {
	w.TB.Helper()
	dir := w.Config.Load().Directory()
	w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Ask(approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "slack"}, approvals.Question{Reach: approvals.ReachesPeople, Person: person, Text: text}, dir, now)
	})
}

func (w *World) Answer(id, text string) {
	w.TB.Helper()
	w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Answer(approvals.Actor{Kind: approvals.ActorCaller, Name: CallerName, Via: "api"}, text, now)
	})
}

// Ends brings a ticket to an end.
func (w *World) Ends(id string, state approvals.State) {
	w.TB.Helper()
	switch state { //nolint:exhaustive // the ends that the tests are about
	case approvals.Succeeded, approvals.Failed:
		w.Decide(id, "ana", approvals.Approve)
	case approvals.Denied:
		w.Decide(id, "ana", approvals.Deny)
	case approvals.Cancelled:
		w.Cancel(id)
	}
	w.AwaitTold(id, state, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
}
