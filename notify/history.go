package notify

import (
	"context"

	"countersign/approvals"
	"countersign/internal/repeat"
)

// history returns what the card of an open ticket says about its caller's other tickets.
func (p *Planner) history(ctx context.Context, t approvals.Ticket) (repeat.History, error) {
	if !t.State.Open() {
		return repeat.History{}, nil
	}
	upstream, _ := p.c.Policy().Upstream(t.Call.Upstream)
	return p.store.CallHistory(ctx, t, upstream.Preset)
}
