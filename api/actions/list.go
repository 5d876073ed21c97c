package actions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/reader"
	"countersign/db/tickets"
	"countersign/internal/call/briefing"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/call/repeat"
)

// RowStore is the part of [db.Store] that [User.DecideRow] uses.
type RowStore interface {
	Advance(ctx context.Context, ref tickets.Ref, decide tickets.Decide) (approvals.Ticket, error)
	KeepRendering(ctx context.Context, ticketID string, body []byte) (hash string, err error)
}

// InSubmitOrder decides on the tickets of a batch one after another, so that their calls are approved in the order of their
// submits. It returns the refusals by ticket. Any other error ends it, so no ticket overtakes the one that failed.
func InSubmitOrder(tickets []approvals.Ticket, decide func(approvals.Ticket) error) (map[string]error, error) {
	refusals := make(map[string]error)
	bySubmit := func(a, b approvals.Ticket) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	}
	for _, t := range slices.SortedFunc(slices.Values(tickets), bySubmit) {
		err := decide(t)
		if approvals.ErrorCode(err) != "" {
			refusals[t.ID] = err
		} else if err != nil {
			return nil, err
		}
	}
	return refusals, nil
}

// Submission is the state of one submitted list.
type Submission struct {
	briefings map[string]briefing.Briefing
	// approved has the calls that this submission has approved. The search was too early to find them.
	approved []repeat.Digests
}

// NewSubmission searches once for the warnings of the selected tickets. A denial needs none.
func NewSubmission(ctx context.Context, r reader.Reader, verdict approvals.Verdict, selected []approvals.Ticket) (s *Submission, err error) {
	s = &Submission{}
	if verdict != approvals.Deny {
		s.briefings, err = r.BriefAll(ctx, selected)
	}
	return s, err
}

// screen returns the screen of a row. A list names no grave kind, because it cannot approve a call that has one.
func (s *Submission) screen(id string, call repeat.Digests) *Screen {
	if slices.ContainsFunc(s.approved, call.Same) {
		return &Screen{Current: briefing.ApprovedInList()}
	}
	return &Screen{Current: s.briefings[id]}
}

// Row is a selected row of a list.
type Row struct {
	Ticket   approvals.Ticket
	Decision approvals.Decision
	// Proof is the value of its checkbox. Subject and LayOut must be those that made the list.
	Proof   string
	Subject func(approvals.Ticket) describe.Subject
	LayOut  func(describe.Subject) checks.Row
}

// DecideRow decides on one ticket of a submitted list, and stores the row as evidence of what the approver saw. Repeating a
// decision changes nothing.
func (u User) DecideRow(ctx context.Context, store RowStore, s *Submission, r Row) (err error) {
	t, d := r.Ticket, r.Decision
	d.Person, d.Rendered = u.Actor.Name, ""
	if row := r.LayOut(r.Subject(t)); row.Proof == r.Proof && t.State.Open() {
		d.Rendered, err = store.KeepRendering(ctx, t.ID, row.Rendering)
		if err != nil {
			return err
		}
	}
	upstream, _ := u.Config.Upstream(t.Call.Upstream)
	call := repeat.DigestsOf(t, upstream.Preset)
	after, err := store.Advance(ctx, tickets.Ref{ID: t.ID}, u.agreed(func(u User, t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		locked := r.Subject(t)
		locked.Now, locked.Directory = now, u.Config.Directory()
		tr, err := checks.DecideRow(locked, r.LayOut(locked), u.Actor, d, r.Proof)
		repeated := err == nil && tr.Empty()
		refusedForCertain := err != nil && !u.OnCallUnknown
		if leaver := briefing.OfLeaver(t, u.Config.Directory()); leaver != nil && !repeated && d.Verdict == approvals.Approve {
			return u.Decide(Vote{Decision: d, Screen: &Screen{Current: leaver}})(t, now) // it asks for a fresh screen
		}
		if repeated || refusedForCertain {
			return tr, err
		}
		return u.Decide(Vote{Decision: d, Screen: s.screen(t.ID, call)})(t, now)
	}))
	if err == nil && after.State == approvals.Approved && !u.Config.Reads(t.Call) {
		s.approved = append(s.approved, call)
	}
	return err
}
