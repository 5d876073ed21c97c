package console

import (
	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// history returns what the page of an open ticket says about its caller's other tickets. It says no more than the card
// in Slack, which the same approvers see.
func (v *visit) history(t approvals.Ticket) (repeat.History, error) {
	if !t.State.Open() {
		return repeat.History{}, nil
	}
	upstream, _ := v.config.Upstream(t.Call.Upstream)
	return v.c.Store.CallHistory(v.ctx(), t, upstream.Preset)
}
