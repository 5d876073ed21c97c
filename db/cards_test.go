package db_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/db/tickets"
)

func newCard(t approvals.Ticket, stage int, channel string) slackstate.NewCard {
	return slackstate.NewCard{TicketID: t.ID, Stage: stage, Channel: channel, Digest: t.Digest}
}

// prepareCard makes the card of a ticket's first stage.
func (f fixture) prepareCard(t *testing.T, x approvals.Ticket) slackstate.Card {
	t.Helper()
	card, err := f.store.PrepareCard(t.Context(), newCard(x, 0, "#approvals"))
	require.NoError(t, err)
	return card
}

// card reads a card again.
func (f fixture) card(t *testing.T, handle string) slackstate.Card {
	t.Helper()
	card, err := f.store.CardByHandle(t.Context(), handle)
	require.NoError(t, err)
	return card
}

// posted has the message of a card be in Slack, where it shows a version of its ticket.
func (f fixture) posted(t *testing.T, handle string, at slackstate.Shown) {
	t.Helper()
	require.NoError(t, f.store.SentPost(t.Context(), slackstate.Post{Kind: slackstate.PostCard, Handle: handle}, at, nil))
}

func TestACardKeepsItsHandle(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	ticket := f.submit(t, plan(stage(1), stage(1)))
	card := f.prepareCard(t, ticket)
	require.Regexp(t, `^h_[0-9a-f]{32}$`, card.Handle)
	want := slackstate.Card{Handle: card.Handle, TicketID: ticket.ID, Kind: slackstate.CardStage, Channel: "#approvals", Digest: ticket.Digest}
	require.Equal(t, want, card)
	f.posted(t, card.Handle, slackstate.Shown{Channel: "C0APPROVALS", TS: "1.2", Version: 3})
	want.PostedTo, want.TS, want.Shown = "C0APPROVALS", "1.2", 3

	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			got, err := f.store.PrepareCard(ctx, newCard(ticket, 0, "#approvals"))
			if err != nil || got != want {
				t.Errorf("prepared again: %v, %v", got, err)
			}
		})
	}
	wg.Wait()
	for _, version := range []int64{2, 1} {
		f.posted(t, card.Handle, slackstate.Shown{Channel: "C0APPROVALS", TS: "1.2", Version: version, Rendered: strings.Repeat("a", 64)})
	}
	require.Equal(t, want, f.card(t, card.Handle), "what is shown never goes back")
	want.Shown, want.Rendered = 5, strings.Repeat("b", 64)
	f.posted(t, card.Handle, slackstate.Shown{Channel: "C0APPROVALS", TS: "1.2", Version: 5, Rendered: want.Rendered})

	second, err := f.store.PrepareCard(ctx, newCard(ticket, 1, "#approvals"))
	require.NoError(t, err)
	elsewhere, err := f.store.PrepareCard(ctx, newCard(ticket, 0, "#oncall"))
	require.NoError(t, err)
	require.Len(t, map[string]bool{card.Handle: true, second.Handle: true, elsewhere.Handle: true}, 3, "a handle a stage and channel")
	cards, err := dbtest.Cards(ctx, f.store, ticket.ID)
	require.NoError(t, err)
	require.Equal(t, []slackstate.Card{want, elsewhere, second}, cards)

	_, err = f.store.CardByHandle(ctx, "h_"+strings.Repeat("0", 32))
	require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err))
	ticket.ID = "tkt_00000000000000000000000000"
	_, err = f.store.PrepareCard(ctx, newCard(ticket, 0, "#approvals"))
	require.Error(t, err, "a card of no ticket")
}

func TestCardsCanBePreparedAndRequestedConcurrently(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ticket := f.submit(t, plan(stage(1)))
	var all []slackstate.NewCard
	for n := range 50 { // in the table they lie in another order than the one in which they are prepared
		all = append(all, newCard(ticket, 0, fmt.Sprintf("#channel-%02d", 49-n)))
		_, err := f.store.PrepareCard(t.Context(), all[n])
		require.NoError(t, err)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 25 {
				if _, err := f.store.PrepareCards(t.Context(), all); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for version := range int64(100) {
		require.NoError(t, f.store.QueueWork(t.Context(), slackstate.Work{TicketID: ticket.ID, Version: version + 1}))
	}
	wg.Wait()
}

func TestCardNeverChangesItsOwner(t *testing.T) {
	t.Parallel()
	f := setup(t)
	x := f.submit(t, plan(stage(1)))
	n := newCard(x, 0, "home")
	n.Kind, n.SlackUser = slackstate.CardPersonal, "U0ANA"
	_, err := f.store.PrepareCard(t.Context(), n)
	require.NoError(t, err)
	_, err = f.store.PrepareCard(t.Context(), n)
	require.NoError(t, err)
	for _, other := range []slackstate.NewCard{newCard(x, 0, "home"), {TicketID: x.ID, Kind: slackstate.CardPersonal, SlackUser: "U0BO", Channel: "home", Digest: x.Digest}} {
		_, err = f.store.PrepareCard(t.Context(), other)
		require.ErrorContains(t, err, "a different kind or user")
	}
	_, err = f.store.PrepareCard(t.Context(), slackstate.NewCard{TicketID: x.ID, Kind: slackstate.CardAnswer, Channel: "U0DORA", Digest: x.Digest})
	require.ErrorContains(t, err, "personal_is_somebodys")
}

func TestClickedDuplicateIsStoredAsACopyOfItsCard(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	x := f.submit(t, plan(stage(1)))
	card := f.prepareCard(t, x)

	require.NoError(t, f.store.AdoptCopy(ctx, card.Handle, "C1", "1.1"))
	got := f.card(t, card.Handle)
	require.Equal(t, [2]string{"C1", "1.1"}, [2]string{got.PostedTo, got.TS}, "the place of a card that had none")
	require.Less(t, got.Shown, got.Desired, "it is brought up to date")
	for range 2 {
		require.NoError(t, f.store.AdoptCopy(ctx, card.Handle, "C1", "1.1"), "its own place")
	}
	for i := range 10 {
		for range 2 {
			require.NoError(t, f.store.AdoptCopy(ctx, card.Handle, "C1", fmt.Sprintf("2.%d", i)))
		}
	}
	require.ErrorIs(t, f.store.AdoptCopy(ctx, card.Handle, "C1", "2.11"), slackstate.ErrCopies)
	require.NoError(t, f.store.AdoptCopy(ctx, card.Handle, "C1", "2.3"), "one that is known")
	due, err := f.store.DuePlaces(ctx, 100)
	require.NoError(t, err)
	require.Len(t, due, 11)
	require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(f.store.AdoptCopy(ctx, "h_"+strings.Repeat("0", 32), "C1", "1.1")))
}

// duePlaces lists what is to be updated as "ts", with "+" for copies and "!" for finished
// tickets.
func (f fixture) duePlaces(t *testing.T) (out []string, places []slackstate.Place) {
	t.Helper()
	places, err := f.store.DuePlaces(t.Context(), 100)
	require.NoError(t, err)
	for _, p := range places {
		word := p.TS
		if p.Copy {
			word += "+"
		}
		if p.Final {
			word += "!"
		}
		out = append(out, word)
	}
	return out, places
}

func TestMessageUpdatesAreSerialAndMonotonic(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	x := f.submit(t, plan(stage(1)))
	card := f.prepareCard(t, x)
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 1}))
	require.Empty(t, owed(f.duePlaces(t)), "nothing is updated before it is posted")
	f.posted(t, card.Handle, slackstate.Shown{Channel: "C1", TS: "1.1", Version: 1})
	require.NoError(t, f.store.AdoptCopy(ctx, card.Handle, "C1", "1.2"))
	require.Equal(t, []string{"1.2+"}, owed(f.duePlaces(t)))
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 4}))
	_, places := f.duePlaces(t)
	require.Len(t, places, 2)

	for _, p := range places {
		first, mine, err := f.store.ClaimPlace(ctx, p, time.Minute)
		require.NoError(t, err)
		require.True(t, mine)
		_, again, err := f.store.ClaimPlace(ctx, p, time.Minute)
		require.NoError(t, err)
		require.False(t, again, "one at a time")
		require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 6}), "while it is under way")
		require.NotContains(t, strings.Join(owed(f.duePlaces(t)), " "), p.TS)
		require.NoError(t, f.store.PlaceShown(ctx, first, 5, ""))
	}
	got, places := f.duePlaces(t)
	require.Len(t, got, 2, "what changed meanwhile is owed")

	// A process that is so late that another has shown a newer version says so.
	late, _, err := f.store.ClaimPlace(ctx, places[0], time.Microsecond)
	require.NoError(t, err)
	newer, mine, err := f.store.ClaimPlace(ctx, places[0], time.Minute)
	require.NoError(t, err)
	require.True(t, mine, "its lease is over")
	require.NoError(t, f.store.PlaceShown(ctx, newer, 6, ""))
	require.Len(t, owed(f.duePlaces(t)), 1)
	require.NoError(t, f.store.PlaceShown(ctx, late, 5, ""))
	require.Len(t, owed(f.duePlaces(t)), 2, "it may show an older version by now, so it is owed again")
}

func owed(out []string, _ []slackstate.Place) []string { return out }

func TestFailedMessageUpdateStaysPendingUntilRecorded(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	x := f.submit(t, plan(stage(1)))
	card := f.prepareCard(t, x)
	f.posted(t, card.Handle, slackstate.Shown{Channel: "C1", TS: "1.1", Version: 1})
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 2}))
	_, places := f.duePlaces(t)
	p, _, err := f.store.ClaimPlace(ctx, places[0], time.Minute)
	require.NoError(t, err)
	require.NoError(t, f.store.FreezePlace(ctx, p, "edit_window_closed"))
	require.Equal(t, "edit_window_closed", f.card(t, card.Handle).Frozen)
	_, err = f.store.Advance(ctx, tickets.Ref{ID: x.ID}, verbs["Cancel"].do)
	require.NoError(t, err)
	due, places := f.duePlaces(t)
	require.Equal(t, []string{"1.1!"}, due)
	require.Equal(t, "edit_window_closed", places[0].Frozen)
	p, mine, err := f.store.ClaimPlace(ctx, places[0], time.Minute)
	require.NoError(t, err)
	require.True(t, mine)
	require.NoError(t, f.store.PlaceLater(ctx, p, time.Hour))
	require.Empty(t, owed(f.duePlaces(t)), "put off")
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 3}))
	_, places = f.duePlaces(t)
	p, _, err = f.store.ClaimPlace(ctx, places[0], time.Minute)
	require.NoError(t, err)
	require.Equal(t, 3, p.Attempts)
	require.NoError(t, f.store.PlaceShown(ctx, p, p.Card.Desired, p.Card.Rendered))
	require.Empty(t, owed(f.duePlaces(t)))
}
