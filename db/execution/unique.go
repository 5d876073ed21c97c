package execution

import (
	"cmp"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/reservations"
	"countersign/db/tickets"
	"countersign/internal/call/unique"
)

// uniqueCheck stops a send intent if another ticket reserves one of the call's unique values. The submit found none, but a
// correction or a late response may have come since.
//
// It needs no lock of its own. Submits let only one unfinished ticket have a value, and a finding that commits during the
// check is as good as one just after it.
type uniqueCheck struct {
	other unique.Original
	// bounced has the similar tickets whose success a finding has disproved.
	bounced []approvals.Ticket
}

// guard adds the check's query to a change. A ticket that is known to have no unique values needs none.
func (u *uniqueCheck) guard(s *Store, c *tickets.Change) {
	read := c.Hook.Read
	c.Hook.Read = func(tx *tickets.Tx) {
		read(tx)
		if t, cached := s.tickets.CachedTicket(c.Ref.ID); !cached || len(t.Plan.Unique) > 0 {
			reservations.QueueAtSend(tx.Queue, c.Ref.ID, &u.other)
			tickets.QueueBounced(s.tickets, tx, c.Ref.ID, &u.bounced)
		}
	}
}

// before returns claim with the check before its send intent.
func (u *uniqueCheck) before(claim DecideClaim) DecideClaim {
	return func(t approvals.Ticket, unproven func() error, now time.Time) (approvals.Transition, error) {
		tr, err := claim(t, unproven, now)
		intent := slices.IndexFunc(tr.Events, func(e approvals.Event) bool { return e.Type == approvals.EventExecuting })
		why := u.whyStop(t)
		if intent < 0 || why == "" {
			return tr, err
		}
		return t.StopDuplicate(tr.Events[intent].Actor, why, now)
	}
}

// whyStop says why a ticket's call must not be sent, or returns "". A possible copy needs a person of its own.
func (u *uniqueCheck) whyStop(t approvals.Ticket) string {
	covered := t.Plan.Budget != nil || t.UsesGrant()
	switch {
	case u.other.Equal:
		return unique.Reservation{Kind: u.other.Kind, Status: u.other.Status}.Fact()
	case u.other.Ticket != "" && covered:
		return "a similar " + u.other.Kind + " took effect on another ticket, so this call must be submitted again for a person to approve"
	case slices.ContainsFunc(u.bounced, func(other approvals.Ticket) bool { return tickets.ReusesKey(t.Call, t.Plan.KeyHeader, other) }):
		return tickets.BouncedKey + ", so submit the call again with a new " + cmp.Or(t.Plan.KeyHeader, approvals.DefaultKeyHeader) + " header"
	}
	return ""
}
