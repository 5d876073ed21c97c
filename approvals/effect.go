package approvals

import "time"

// Effect is work that a transition causes. The outbox turns effects that are due into jobs, in the same transaction as
// the events. A future timer is stored in the ticket's WakeAt and becomes a job when it is due. Effects carry only IDs,
// so a worker reads the ticket again before it acts.
//
//sumtype:decl
type Effect interface{ effect() }

type (
	// Notify announces event Seq to approvers, with a new card for a stage or a note in its thread.
	Notify struct {
		TicketID string
		Seq      int64
	}
	// UpdateCard renders every card of the ticket again from its current state.
	UpdateCard struct{ TicketID string }
	// RemindAt wakes the ticket for the Number-th reminder of a stage.
	RemindAt struct {
		TicketID      string
		Stage, Number int
		At            time.Time
	}
	// EscalateAt wakes the ticket for a tier, counted from 1, of a stage.
	EscalateAt struct {
		TicketID    string
		Stage, Tier int
		At          time.Time
	}
	// ExpireAt wakes the ticket at its current deadline.
	ExpireAt struct {
		TicketID string
		At       time.Time
	}
	// ReleaseAt wakes an approved ticket when its scheduled call may be sent.
	ReleaseAt struct {
		TicketID string
		At       time.Time
	}
	// FetchPreview reads the ticket's preview. With a time, it is the timer that gives up on the preview.
	FetchPreview struct {
		TicketID string
		At       time.Time
	}
	// Execute sends the upstream call. A zero At means now. Behind lets other calls go first.
	Execute struct {
		TicketID string
		At       time.Time
		Behind   bool
	}
	// Deliver posts the callback for event Seq. A zero At means now.
	Deliver struct {
		TicketID string
		Seq      int64
		At       time.Time
	}
)

func (Notify) effect()       {}
func (UpdateCard) effect()   {}
func (RemindAt) effect()     {}
func (EscalateAt) effect()   {}
func (ExpireAt) effect()     {}
func (ReleaseAt) effect()    {}
func (FetchPreview) effect() {}
func (Execute) effect()      {}
func (Deliver) effect()      {}
