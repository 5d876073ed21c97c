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
	upstream, _ := c.Upstream(t.Call.Upstream)
	h, err := repeat.Shown(t, func() (repeat.History, error) { return store.CallHistory(ctx, t, upstream.Preset) })
	if err != nil || !t.State.Open() || h.SameCall() || c.Requester(person, t) {
		return h, err
	}
	duplicates, err := store.Duplicates(ctx, c, t)
	h.Duplicate = len(duplicates[t.ID]) > 0
	return h, err
}
