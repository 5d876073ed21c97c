package reader

import (
	"context"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/display"
	"countersign/internal/call/unique"
)

// otherTickets decides what a briefing tells its reader of other tickets. It reads each of them once.
type otherTickets struct {
	Reader
	read map[string]approvals.Ticket
}

// ticket returns the zero ticket for one that retention has deleted.
func (r otherTickets) ticket(ctx context.Context, id string) (approvals.Ticket, error) {
	if t, known := r.read[id]; known {
		return t, nil
	}
	t, err := r.Store.Ticket(ctx, tickets.Ref{ID: id})
	if err != nil && approvals.ErrorCode(err) != approvals.CodeNotFound {
		return t, err
	}
	r.read[id] = t
	return t, nil
}

// opens reports whether the reader of t's briefing can open another ticket. In a channel, every approver must be able to.
func (r otherTickets) opens(ctx context.Context, t approvals.Ticket, id string) bool {
	other, err := r.ticket(ctx, id)
	switch {
	case err != nil, other.ID == "":
		return false
	case r.Person == "":
		return r.Config.AsksAllOf(other, t)
	}
	return r.Config.Sees(r.Person, other)
}

// originals returns what the reader may know of the tickets that t may be a copy of.
func (r otherTickets) originals(ctx context.Context, t approvals.Ticket, found []unique.Original) (out []unique.Original, _ error) {
	for _, o := range found {
		if o.Ticket != "" {
			other, err := r.ticket(ctx, o.Ticket)
			if err != nil {
				return nil, err
			}
			o = r.original(o, t, other)
		}
		out = append(out, o)
	}
	return out, nil
}

// original adds the title of another ticket, or removes what the reader may not know. A channel gets the id of each ticket of
// the same caller.
func (r otherTickets) original(o unique.Original, t, other approvals.Ticket) unique.Original {
	if r.readsTitle(t, other) {
		masked, found := display.ForMessage(other)
		o.Title, o.Reason = masked.ShownSummary().Title, found.Scrub(o.Reason)
		return o
	}
	o.DeniedBy, o.Reason = "", ""
	if r.Person != "" || other.Caller != t.Caller {
		o.Ticket = ""
	}
	return o
}

// readsTitle reports whether the reader of t's briefing may know the title of another ticket, and the reason of its fate. An
// approver may know what all of t's cards say.
func (r otherTickets) readsTitle(t, other approvals.Ticket) bool {
	stages := t.Plan.Stages
	switch {
	case r.Config.Sees(r.Person, other):
		return true
	case r.Config.Requester(r.Person, t):
		return false
	case r.Person != "": // after an edit, only a channel loses the title of a call within a budget; today's rule decides for a person
		other.Plan.PolicyDigest = r.Config.Digest
	case r.Stage < len(stages):
		stages = stages[r.Stage : r.Stage+1]
	}
	return r.Config.ShowsTitleBeside(other, t, stages)
}
