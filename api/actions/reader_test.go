package actions_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/reader"
	"countersign/internal/call/briefing"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// searchedStore has another search.
type searchedStore struct {
	*db.Store
	search func(ctx context.Context) (repeat.History, error)
}

func (s searchedStore) Histories(ctx context.Context, _ *policy.Config, tickets ...approvals.Ticket) (map[string]repeat.History, error) {
	h, err := s.search(ctx)
	return map[string]repeat.History{tickets[0].ID: h}, err
}

// decideOn tries a verdict on a screen that has drawn some grave kinds.
func (in *installation) decideOn(t approvals.Ticket, name string, verdict approvals.Verdict, screen actions.Screen) (approvals.Transition, error) {
	u := actions.User{Actor: person(name), Config: in.config.Load(), Status: in.store}
	return u.Decide(actions.Vote{Decision: approvals.Decision{Verdict: verdict, Digest: t.Digest, Comment: text}, Screen: &screen})(t, now())
}

func TestSlowSearchIsAGraveWarningAndBlocksNoDecision(t *testing.T) {
	t.Parallel()
	in := install(t)
	ticket := in.ticket(in.submit(""))
	hanging := searchedStore{in.store, func(ctx context.Context) (repeat.History, error) {
		<-ctx.Done()
		return repeat.History{}, ctx.Err()
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	reader := reader.Reader{Store: hanging, Config: in.config.Load(), Log: slog.New(slog.DiscardHandler), Now: now(), Person: "bo"}
	current, err := reader.Brief(ctx, ticket)
	require.NoError(t, err)
	require.True(t, current.Has(briefing.Unchecked))

	for verdict, name := range map[approvals.Verdict]string{approvals.Approve: "bo", approvals.GlassBroken: "olga", approvals.Deny: "bo"} {
		tr, err := in.decideOn(ticket, name, verdict, actions.Screen{Drawn: briefing.ParseGraves("effect,denied"), Current: current})
		require.Equal(t, verdict != approvals.Deny, actions.IsUnwarned(err) && tr.Empty(), verdict)
		_, err = in.decideOn(ticket, name, verdict, actions.Screen{Drawn: current.Graves(), Current: current})
		require.NoError(t, err, verdict)
	}
}

func TestDuplicateIsNoGraveWarningForARequester(t *testing.T) {
	t.Parallel()
	in := install(t)
	ticket := in.ticket(in.submit(""))
	store := searchedStore{in.store, func(context.Context) (repeat.History, error) { return repeat.History{Duplicate: true}, nil }}
	for name, want := range map[string]string{"ana": "", "bo": "effect", "": "effect"} {
		current, err := reader.Reader{Store: store, Config: in.config.Load(), Now: now(), Person: name}.Brief(t.Context(), ticket)
		require.NoError(t, err)
		require.Equal(t, want, current.Graves().String(), name)
	}
}
