package reader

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

// AddCalls adds their calls to the tickets of a list that a message will quote. Only the call tells which of a ticket's texts
// have a secret. A ticket whose call is beyond the limit loses its justification and the texts of its summary instead.
// quoted names the tickets that the message quotes. If quoted is nil, those are all.
func AddCalls(ctx context.Context, store CallStore, tickets []approvals.Ticket, quoted func(id string) bool) error {
	var ids []string
	for _, t := range tickets {
		if quoted == nil || quoted(t.ID) {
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
			tickets[i].Call, tickets[i].Summary, tickets[i].ShreddedAt = whole[at].Call, whole[at].Summary, whole[at].ShreddedAt
		} else if slices.Contains(ids, t.ID) {
			tickets[i] = withoutTexts(t)
		}
	}
	return nil
}

func withoutTexts(t approvals.Ticket) approvals.Ticket {
	t.Justification, t.Preview = "", nil
	if t.Summary != nil {
		t.Summary = &approvals.Summary{Numbers: t.Summary.Numbers, Redactions: t.Summary.Redactions}
	}
	return t
}
