package api

import (
	"context"
	"errors"
	"slices"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/internal/actions"
	"countersign/internal/call/describe"
)

// warnings returns the warnings of an open ticket's card. A caller gets none.
func (s *Server) warnings(ctx context.Context, x *exchange.Exchange, t approvals.Ticket) (out []string, _ error) {
	if x.Person.Name == "" || !t.State.Open() {
		return nil, nil
	}
	history, err := actions.History(ctx, s.store, x.Config, x.Person.Name, t)
	if err != nil && !errors.Is(err, errReleasedStore) {
		return nil, err
	}
	dir := x.Config.Directory().At(s.now())
	for _, line := range describe.HistoryLines(history) {
		out = append(out, dir.WithNames(line.String()))
	}
	if text := describe.Warnings(t, dir, s.store.RejectedSince()); text != "" {
		out = append(out, text)
	}
	return slices.Concat(out, describe.CallWarnings(actions.WithPreview(x.Config, x.Person.Name, t))), nil
}
