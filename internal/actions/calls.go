package actions

import (
	"context"
	"slices"

	"countersign/approvals"
)

// CallStore reads tickets with their calls.
type CallStore interface {
	FirstWithin(ctx context.Context, ids []string, bytes int) ([]string, error)
	TicketsByID(ctx context.Context, ids []string) ([]approvals.Ticket, error)
}

// maxAddedCalls bounds the calls that [AddCalls] reads, in bytes.
const maxAddedCalls = 8 << 20

// AddCalls adds their calls to the tickets of a list whose summaries a message will quote. Only the call tells which of a
// summary's values are secrets. A ticket whose call is beyond the limit loses the texts of its summary instead.
// quoted names the tickets whose summary or values it quotes. If quoted is nil, those are all that have a summary.
func AddCalls(ctx context.Context, store CallStore, tickets []approvals.Ticket, quoted func(id string) bool) error {
	var ids []string
	for _, t := range tickets {
		wanted := t.Summary != nil
		if quoted != nil {
			wanted = quoted(t.ID)
		}
		if wanted {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	within, err := store.FirstWithin(ctx, ids, maxAddedCalls)
	if err != nil {
		return err
	}
	whole, err := store.TicketsByID(ctx, within)
	if err != nil {
		return err
	}
	for i, t := range tickets {
		if at := slices.IndexFunc(whole, func(w approvals.Ticket) bool { return w.ID == t.ID }); at >= 0 {
			tickets[i].Call = whole[at].Call
		} else if t.Summary != nil && slices.Contains(ids, t.ID) {
			tickets[i].Summary = &approvals.Summary{Numbers: t.Summary.Numbers, Redactions: t.Summary.Redactions}
		}
	}
	return nil
}
