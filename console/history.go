package console

import (
	"countersign/approvals"
	"countersign/internal/actions"
	"countersign/internal/call/repeat"
)

// history returns what the page of a ticket says about other tickets. It says no more than the card
// in Slack, which the same approvers see.
func (v *visit) history(t approvals.Ticket) (repeat.History, error) {
	return actions.History(v.ctx(), v.c.Store, v.config, v.name, t)
}
