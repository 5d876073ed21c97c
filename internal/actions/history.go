package actions

import (
	"context"

	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// HistoryStore finds the other tickets that a card tells of.
type HistoryStore interface {
	CallHistory(ctx context.Context, t approvals.Ticket, preset string) (repeat.History, error)
	Duplicates(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string][]repeat.Duplicate, error)
}

// History returns what a person is told about other tickets. person is "" for the readers of a channel. A requester is
// never told of other callers' duplicates.
func History(ctx context.Context, store HistoryStore, c *policy.Config, person string, t approvals.Ticket) (repeat.History, error) {
	all, err := Histories(ctx, store, c, person, []approvals.Ticket{t})
	return all[t.ID], err
}

// Histories is [History] for several tickets, by their ids. They share one search for duplicates.
func Histories(ctx context.Context, store HistoryStore, c *policy.Config, person string, tickets []approvals.Ticket) (map[string]repeat.History, error) {
	out := make(map[string]repeat.History)
	var searched []approvals.Ticket
	for _, t := range tickets {
		upstream, _ := c.Upstream(t.Call.Upstream)
		h, err := repeat.Shown(t, func() (repeat.History, error) { return store.CallHistory(ctx, t, upstream.Preset) })
		if err != nil {
			return nil, err
		}
		out[t.ID] = h
		if t.State.Open() && !h.SameCall() && !c.Requester(person, t) {
			searched = append(searched, t)
		}
	}
	duplicates, err := store.Duplicates(ctx, c, searched...)
	for id, h := range out {
		h.Duplicate = len(duplicates[id]) > 0
		out[id] = h
	}
	return out, err
}
