package execution

import (
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/internal/reservations"
	"countersign/db/internal/tickets"
	"countersign/internal/call/unique"
)

// uniqueCheck stops a send intent if another ticket reserves one of the call's unique values. The submit found none, but a
// correction or a late response may have come since.
//
// It needs no lock of its own. Submits let only one unfinished ticket have a value, and a finding that commits during the
// check is as good as one just after it.
type uniqueCheck struct{ other unique.Reservation }

// guard adds the check's query to a change. A ticket that is known to have no unique values needs none.
func (u *uniqueCheck) guard(s *Store, c *tickets.Change) {
	read := c.Hook.Read
	c.Hook.Read = func(tx *tickets.Tx) {
		read(tx)
		if t, cached := s.tickets.CachedTicket(c.Ref.ID); !cached || len(t.Plan.Unique) > 0 {
			reservations.QueueOfTicket(tx.Queue, c.Ref.ID, &u.other)
		}
	}
}

// before returns claim with the check before its send intent.
func (u *uniqueCheck) before(claim DecideClaim) DecideClaim {
	return func(t approvals.Ticket, unproven func() error, now time.Time) (approvals.Transition, error) {
		tr, err := claim(t, unproven, now)
		intent := slices.IndexFunc(tr.Events, func(e approvals.Event) bool { return e.Type == approvals.EventExecuting })
		if intent < 0 || u.other.Ticket == "" {
			return tr, err
		}
		return t.StopDuplicate(tr.Events[intent].Actor, u.other.Named(false).Fact(), now)
	}
}
