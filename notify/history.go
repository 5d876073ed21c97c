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

// maxRefreshed is how many waiting tickets for the same call have their cards updated. With more of them, the cards
// already say that the call waits on other tickets, and each decision would cost as many Slack calls.
const maxRefreshed = 3

// refreshSameCalls updates the cards that wait for the same call as a ticket that people have decided, once it has ended.
func (p *Planner) refreshSameCalls(ctx context.Context, t approvals.Ticket) error {
	if !t.Done() || len(t.Decisions) == 0 {
		return nil
	}
	upstream, _ := p.c.Policy().Upstream(t.Call.Upstream)
	h, err := p.store.CallHistory(ctx, t, upstream.Preset)
	if err != nil || len(h.Waiting) == 0 || len(h.Waiting) > maxRefreshed {
		return err
	}
	var ids []string
	for _, waiting := range h.Waiting {
		ids = append(ids, waiting.ID)
	}
	return p.store.RefreshCards(ctx, ids)
}

// refreshFirstCall updates the card of the only other ticket that waits for the same call as a new ticket, so that both
// cards name each other. With more such tickets, their cards already say that the call waits on others.
func (p *Planner) refreshFirstCall(ctx context.Context, t approvals.Ticket) error {
	h, err := p.history(ctx, t)
	if err != nil || len(h.Waiting) != 1 {
		return err
	}
	defer p.c.Wake()
	return p.store.RefreshCards(ctx, []string{h.Waiting[0].ID})
}
