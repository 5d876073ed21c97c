package reader

import (
	"context"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/form"
	"countersign/policy"
)

// ResultStore reads the responses of tickets.
type ResultStore interface {
	Result(ctx context.Context, ref tickets.Ref) (approvals.Result, error)
}

// FormAnswer returns what a form tells a person about the response to its call. It is zero if there is no response.
func FormAnswer(ctx context.Context, store ResultStore, config *policy.Config, person string, t approvals.Ticket) (form.Answer, error) {
	if t.Result == nil {
		return form.Answer{}, nil
	}
	shown := config.FormDisclosure(person, t)
	out := form.Answer{Download: shown.Download}
	if shown.Text == nil {
		return out, nil
	}
	response, err := store.Result(ctx, tickets.Ref{ID: t.ID})
	switch code := approvals.ErrorCode(err); {
	case code == approvals.CodeNotFound, code == approvals.CodeShredded: // it was erased after the ticket was read
		return form.Answer{}, nil
	case err != nil:
		return form.Answer{}, err
	}
	text, ok := shown.Text(response)
	out.Text, out.HasGap = text, !ok
	return out, nil
}
