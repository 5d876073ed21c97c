package notify

import (
	"context"
	"maps"
	"slices"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// refreshOlderWrites updates the cards of waiting calls that would overwrite one of the tickets' calls.
func (p *Planner) refreshOlderWrites(ctx context.Context, snapshots map[string]snapshot) error {
	newest := make(map[[2]string]approvals.Ticket) // by upstream and path
	for _, s := range snapshots {
		t := s.ticket
		target := [2]string{t.Call.Upstream, t.Call.Path}
		if repeat.SetsState(t.Call) && !t.ApprovedAt.IsZero() && t.CreatedAt.After(newest[target].CreatedAt) {
			newest[target] = t
		}
	}
	stale, err := p.store.OlderWrites(ctx, slices.Collect(maps.Values(newest))...)
	if len(stale) == 0 {
		return err
	}
	return p.store.RefreshCards(ctx, stale)
}

// maxRefreshed is how many open tickets for the same call have their cards updated at each change of another. With more of
// them, each decision would cost as many Slack calls. Only the first few approvals and denials of the call then update them.
const maxRefreshed = 3

// refreshSameCalls updates the open cards that have the same call as one of the tickets.
func (p *Planner) refreshSameCalls(ctx context.Context, tickets []approvals.Ticket) error {
	if len(tickets) == 0 {
		return nil
	}
	config := p.c.Policy()
	open, err := p.store.OpenRepeats(ctx, config, tickets...)
	if err != nil {
		return err
	}
	var stale []string
	var decided []approvals.Ticket
	for _, t := range tickets {
		if len(open[t.ID]) <= maxRefreshed {
			stale = append(stale, open[t.ID]...)
		} else if t.State == approvals.Denied || !t.ApprovedAt.IsZero() {
			decided = append(decided, t)
		}
	}
	histories, err := p.store.Histories(ctx, config, decided...)
	if err != nil {
		return err
	}
	for _, t := range decided {
		others := histories[t.ID].Approvals
		if t.State == approvals.Denied {
			others = len(histories[t.ID].Denied)
		}
		if others <= maxRefreshed {
			stale = append(stale, open[t.ID]...)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	defer p.c.Wake()
	return p.store.RefreshCards(ctx, stale)
}
