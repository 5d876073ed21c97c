package notify

import (
	"context"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// history returns what the card of a ticket says about other tickets, except for duplicates.
func (p *Planner) history(ctx context.Context, t approvals.Ticket) (repeat.History, error) {
	return repeat.Shown(t, func() (repeat.History, error) {
		upstream, _ := p.c.Policy().Upstream(t.Call.Upstream)
		return p.store.CallHistory(ctx, t, upstream.Preset)
	})
}

// refreshOlderWrites updates the cards of waiting calls that would overwrite what one of the tickets has sent.
func (p *Planner) refreshOlderWrites(ctx context.Context, snapshots map[string]snapshot) error {
	newest := make(map[[2]string]approvals.Ticket) // by upstream and path
	for _, s := range snapshots {
		t := s.ticket
		target := [2]string{t.Call.Upstream, t.Call.Path}
		wrote := t.Done() && repeat.SetsState(t.Call) && t.SendState(time.Time{}) != approvals.SendStateNotSent
		if wrote && t.CreatedAt.After(newest[target].CreatedAt) {
			newest[target] = t
		}
	}
	var stale []string
	for _, t := range newest {
		older, err := p.store.OlderWrites(ctx, t)
		if err != nil {
			return err
		}
		stale = append(stale, older...)
	}
	if len(stale) == 0 {
		return nil
	}
	return p.store.RefreshCards(ctx, stale)
}

// maxRefreshed is how many waiting tickets for the same call have their cards updated. With more of them, the cards
// already say that the call waits on other tickets, and each decision would cost as many Slack calls.
const maxRefreshed = 3

// refreshSameCalls updates the cards that wait for the same call as one of the tickets, unless more than limit other
// tickets do. Tickets of one caller for one method and path share a query.
func (p *Planner) refreshSameCalls(ctx context.Context, tickets []approvals.Ticket, limit int) error {
	var stale []string
	found := make(map[[4]string]map[[32]byte][]string)
	for _, t := range tickets {
		upstream, _ := p.c.Policy().Upstream(t.Call.Upstream)
		target := [4]string{t.Caller, t.Call.Upstream, t.Call.Method, t.Call.Path}
		if found[target] == nil {
			waiting, err := p.store.WaitingCalls(ctx, t.Caller, t.Call, upstream.Preset)
			if err != nil {
				return err
			}
			found[target] = waiting
		}
		same := found[target][repeat.Identify(approvals.Submission{Call: t.Call}, upstream.Preset).Digest]
		if others := slices.DeleteFunc(slices.Clone(same), func(id string) bool { return id == t.ID }); len(others) <= limit {
			stale = append(stale, others...)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	defer p.c.Wake()
	return p.store.RefreshCards(ctx, stale)
}

// refreshDuplicates updates the open cards of the tickets' duplicates, unless a ticket has more than maxRefreshed.
func (p *Planner) refreshDuplicates(ctx context.Context, tickets ...approvals.Ticket) error {
	found, err := p.store.Duplicates(ctx, p.c.Policy(), tickets...)
	var stale []string
	for _, duplicates := range found {
		for _, d := range duplicates {
			if d.Open && len(duplicates) <= maxRefreshed {
				stale = append(stale, d.ID)
			}
		}
	}
	if len(stale) == 0 {
		return err
	}
	defer p.c.Wake()
	return p.store.RefreshCards(ctx, stale)
}

// maxOvertaken bounds the open tickets that [Planner.refreshOvertaken] compares.
const maxOvertaken = 200

// refreshOvertaken updates the open cards whose call one of the tickets has sent without a card of its own. Such writes can
// be frequent, so it compares them with the open tickets, and searches no history.
func (p *Planner) refreshOvertaken(ctx context.Context, snapshots map[string]snapshot) error {
	config := p.c.Policy()
	digestOf := func(t approvals.Ticket) [32]byte {
		upstream, _ := config.Upstream(t.Call.Upstream)
		return repeat.DuplicateDigest(t.Call, upstream.Preset)
	}
	var upstreams []string
	sent := make(map[[32]byte]bool)
	for _, s := range snapshots {
		t := s.ticket
		wrote := t.Call.Method != http.MethodGet && !t.ExecutionStartedAt.IsZero()
		if wrote && len(t.Decisions) == 0 {
			upstreams = append(upstreams, t.Call.Upstream)
			sent[digestOf(t)] = true
		}
	}
	if len(sent) == 0 {
		return nil
	}
	ids, err := p.store.OpenAt(ctx, upstreams, maxOvertaken)
	if err != nil || len(ids) == 0 {
		return err
	}
	open, err := p.store.TicketsByID(ctx, ids)
	var stale []string
	for _, t := range open {
		if sent[digestOf(t)] && len(stale) < maxRefreshed {
			stale = append(stale, t.ID)
		}
	}
	if len(stale) == 0 {
		return err
	}
	return p.store.RefreshCards(ctx, stale)
}
