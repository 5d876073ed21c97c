package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/slackstate"
)

// updateCards records an update of each outdated message, and returns their number. meanwhile runs while they are claimed.
func (f fixture) updateCards(t *testing.T, meanwhile func()) int {
	t.Helper()
	_, places := f.duePlaces(t)
	for i, due := range places {
		claimed, mine, err := f.store.ClaimPlace(t.Context(), due, time.Minute)
		require.NoError(t, err)
		require.True(t, mine)
		places[i] = claimed
	}
	meanwhile()
	for _, p := range places {
		require.NoError(t, f.store.PlaceShown(t.Context(), p, 1, ""))
	}
	return len(places)
}

func TestRefreshDuringAnUpdateIsNotLost(t *testing.T) {
	t.Parallel()
	f := setup(t)
	card := f.prepareCard(t, f.submit(t, plan(stage(1))))
	f.posted(t, card.Handle, slackstate.Shown{Channel: "C1", TS: "1.1", Version: 1})
	require.NoError(t, f.store.AdoptCopy(t.Context(), card.Handle, "C1", "1.2"))
	refresh := func() { require.NoError(t, f.store.RefreshCards(t.Context(), []string{card.TicketID})) }

	refresh()
	require.Equal(t, 2, f.updateCards(t, refresh))
	require.Equal(t, 2, f.updateCards(t, func() {}), "the card and its copy were drawn before the second refresh")
	require.Zero(t, f.updateCards(t, func() {}))
}

func TestRefreshDuringAPostIsNotLost(t *testing.T) {
	t.Parallel()
	for when, updates := range map[string]int{"before": 0, "during": 1} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			f := setup(t)
			ctx := t.Context()
			card := f.prepareCard(t, f.submit(t, plan(stage(1))))
			post := slackstate.Post{Name: "card", TicketID: card.TicketID, Kind: slackstate.PostCard, Handle: card.Handle, Destination: "C1", Priority: 2}
			require.NoError(t, f.store.QueuePosts(ctx, []slackstate.Post{post}))
			due, err := f.store.DuePosts(ctx, 1, 1)
			require.NoError(t, err)
			require.Len(t, due, 1)

			if when == "before" {
				require.NoError(t, f.store.RefreshCards(ctx, []string{card.TicketID}))
			}
			post, mine, err := f.store.ClaimPost(ctx, due[0], time.Minute)
			require.NoError(t, err)
			require.True(t, mine)
			if when == "during" {
				require.NoError(t, f.store.RefreshCards(ctx, []string{card.TicketID}))
			}
			require.NoError(t, f.store.SentPost(ctx, post, slackstate.Shown{Channel: "C1", TS: "1.1", Version: 1}, nil))

			require.Equal(t, updates, f.updateCards(t, func() {}))
			require.Zero(t, f.updateCards(t, func() {}))
		})
	}
}
