package db_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/db/tickets"
)

// note is a post without a ticket.
func note(name, destination string, priority int) slackstate.Post {
	return slackstate.Post{Name: name, Kind: slackstate.PostNotice, Destination: destination, Priority: priority}
}

func (f fixture) queue(t *testing.T, posts ...slackstate.Post) {
	t.Helper()
	require.NoError(t, f.store.QueuePosts(t.Context(), posts))
}

// due lists the names of what is to be sent.
func (f fixture) due(t *testing.T) (names []string, posts []slackstate.Post) {
	t.Helper()
	posts, err := f.store.DuePosts(t.Context(), 2, 100)
	require.NoError(t, err)
	for _, p := range posts {
		names = append(names, p.Name)
	}
	return names, posts
}

func (f fixture) claim(t *testing.T, p slackstate.Post, lease time.Duration) slackstate.Post {
	t.Helper()
	got, mine, err := f.store.ClaimPost(t.Context(), p, lease)
	require.NoError(t, err)
	require.True(t, mine)
	return got
}

func TestPostsAreDeduplicatedByName(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if err := f.store.QueuePosts(t.Context(), []slackstate.Post{note("a", "C1", 2), note("b", "C1", 3)}); err != nil {
				t.Errorf("queue: %v", err)
			}
		})
	}
	wg.Wait()
	names, posts := f.due(t)
	require.Equal(t, []string{"a", "b"}, names)
	require.NotEqual(t, posts[0].ID, posts[1].ID)
	f.queue(t)
	require.Error(t, f.store.QueuePosts(t.Context(), []slackstate.Post{note("c", "C1", 2), note("", "C1", 2)}))
	require.Equal(t, []string{"a", "b"}, named(f.due(t)), "all or none")
}

func named(names []string, _ []slackstate.Post) []string { return names }

func TestPostsAreListedByPriorityAndAtMostAFewOfEachDestination(t *testing.T) {
	t.Parallel()
	f := setup(t)
	later := note("later", "C3", 1)
	later.DueAt = time.Now().Add(time.Hour) //nolint:forbidigo // any time will do
	f.queue(t, note("reminder", "C1", 4), note("new1", "C1", 2), note("new2", "C1", 2), note("new3", "C1", 2), note("other", "C2", 4), note("final", "C2", 1), later)
	require.Equal(t, []string{"final", "new1", "new2", "other"}, named(f.due(t)))
}

// A channel takes one card a second. Behind 500 cards of one caller, another's card would wait eight minutes.
func TestCardsOfABusyCallerDoNotHoldUpThoseOfOthers(t *testing.T) {
	t.Parallel()
	f := setup(t)
	card := func(caller, name string) slackstate.Post {
		return slackstate.Post{Name: name, TicketID: caller, Seq: 1, Kind: slackstate.PostCard, Destination: "#approvals", Priority: 2}
	}
	of := func(caller string) string {
		return f.open(t, plan(stage(1)), func(r *tickets.SubmitRequest) { r.Submission.Caller = caller }).ID
	}
	wild, calm := of("wild"), of("calm")
	var many []slackstate.Post
	for i := range 50 {
		many = append(many, card(wild, fmt.Sprintf("together %02d", i)))
		f.queue(t, card(wild, fmt.Sprintf("one by one %02d", i)))
	}
	f.queue(t, many...)
	f.queue(t, card(calm, "calm"))
	posts, err := f.store.DuePosts(t.Context(), 50, 50)
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(posts, func(p slackstate.Post) bool { return p.Name == "calm" }), "it is among the next")
	require.Equal(t, "one by one 00", posts[0].Name, "and nobody's first ones wait for it")
	posts, err = f.store.DuePosts(t.Context(), 1000, 1000)
	require.NoError(t, err)
	require.Len(t, posts, 101, "none is lost")
}

// TestOutcomesOfABusyCallerDoNotDelayCards directly. They go before new cards, and any caller can say that it acts for them.
func TestOutcomesOfABusyCallerDoNotDelayCards(t *testing.T) {
	t.Parallel()
	f := setup(t)
	post := slackstate.Post{TicketID: f.submit(t, plan(stage(1))).ID, Seq: 1, Kind: slackstate.PostOutcome, Destination: "U02BO", Priority: 1}
	for i := range 50 {
		post.Name = fmt.Sprintf("outcome %02d", i)
		f.queue(t, post)
	}
	f.queue(t, slackstate.Post{Name: "card", TicketID: post.TicketID, Seq: 1, Kind: slackstate.PostCard, Destination: "U02BO", Priority: 2})
	posts, err := f.store.DuePosts(t.Context(), 25, 25)
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(posts, func(p slackstate.Post) bool { return p.Name == "card" }))
}

func TestThreadReplyWaitsForItsCard(t *testing.T) {
	t.Parallel()
	f := setup(t)
	x := f.submit(t, plan(stage(1)))
	card := f.prepareCard(t, x)
	below := slackstate.Post{Name: "note", TicketID: x.ID, Seq: 1, Kind: slackstate.PostNote, Handle: card.Handle, Destination: "#approvals", Priority: 1}
	f.queue(t, slackstate.Post{Name: "card", TicketID: x.ID, Seq: 1, Kind: slackstate.PostCard, Handle: card.Handle, Destination: "#approvals", Priority: 2}, below)
	names, posts := f.due(t)
	require.Equal(t, []string{"card"}, names)
	p := f.claim(t, posts[0], time.Minute)
	require.Empty(t, named(f.due(t)))
	require.NoError(t, f.store.ReturnPost(t.Context(), p, slackstate.PostUnknown, time.Hour, "doubt"))
	require.Empty(t, named(f.due(t)))
	require.NoError(t, f.store.GiveUpPost(t.Context(), p, slackstate.PostDead, "is_archived"))
	require.Equal(t, []string{"note"}, named(f.due(t)), "it never will be")
}

func TestAPostIsSentByOneAtATime(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.queue(t, note("a", "C1", 2))
	_, posts := f.due(t)
	var taken atomic.Int32
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			_, mine, err := f.store.ClaimPost(t.Context(), posts[0], time.Minute)
			if err != nil {
				t.Errorf("claim: %v", err)
			}
			if mine {
				taken.Add(1)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 1, taken.Load())
	require.Empty(t, named(f.due(t)))
	n, err := f.store.AbandonedPosts(t.Context())
	require.NoError(t, err)
	require.Zero(t, n, "its lease is not over")
}

func TestPostOfADeadSenderBecomesUnknown(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	f.queue(t, note("a", "C1", 2))
	_, posts := f.due(t)
	dead := f.claim(t, posts[0], time.Microsecond)
	require.Equal(t, slackstate.PostSending, dead.State)
	require.False(t, dead.SentFrom.IsZero())
	n, err := f.store.AbandonedPosts(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	_, posts = f.due(t)
	require.Equal(t, slackstate.PostUnknown, posts[0].State)

	require.NoError(t, f.store.AbsentPost(ctx, posts[0], time.Hour))
	require.Empty(t, named(f.due(t)), "given time to settle")
	require.NoError(t, f.store.AbsentPost(ctx, posts[0], 0))
	_, posts = f.due(t)
	require.Equal(t, slackstate.PostQueued, posts[0].State)
	next := f.claim(t, posts[0], time.Minute)
	require.Equal(t, dead.SentFrom, next.SentFrom, "the search goes back to the first try")
	require.True(t, next.SentLast.After(dead.SentLast))

	require.NoError(t, f.store.ReturnPost(ctx, dead, slackstate.PostQueued, 0, "late"), "of somebody whose claim is over")
	require.NoError(t, f.store.GiveUpPost(ctx, dead, slackstate.PostDropped, "late"))
	require.NoError(t, f.store.AbsentPost(ctx, dead, 0))
	require.Empty(t, named(f.due(t)), "changes nothing")
	require.NoError(t, f.store.ReturnPost(ctx, next, slackstate.PostQueued, 0, strings.Repeat("x", 600)))
	_, posts = f.due(t)
	require.True(t, posts[0].SentFrom.IsZero(), "nothing was sent")
	require.Len(t, posts[0].Reason, 500)
}

// recording makes a ticket.notified of a card.
func recording(ts string) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Notified("sender", approvals.Card{Channel: "C1", TS: ts, Version: x.Version}, now)
	}
}

func TestACardIsSentRecordedAndPlacedTogether(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	x := f.submit(t, plan(stage(1)))
	card := f.prepareCard(t, x)
	f.queue(t, slackstate.Post{Name: "card", TicketID: x.ID, Seq: 1, Kind: slackstate.PostCard, Handle: card.Handle, Destination: "#approvals", Priority: 2})
	_, posts := f.due(t)
	p := f.claim(t, posts[0], time.Minute)
	hash := strings.Repeat("a", 64)
	for i, ts := range []string{"1.1", "1.1", "1.2"} { // the last by another sender that did not know of the first
		require.NoError(t, f.store.SentPost(ctx, p, slackstate.Shown{Channel: "C1", TS: ts, Version: 1, Rendered: hash}, recording(ts)), i)
	}
	got := f.card(t, card.Handle)
	require.Equal(t, []any{"C1", "1.1", int64(1), hash}, []any{got.PostedTo, got.TS, got.Shown, got.Rendered})
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 2}))
	require.ElementsMatch(t, []string{"1.1", "1.2+"}, owed(f.duePlaces(t)), "the second message is a copy")
	stored, err := dbtest.Posts(ctx, f.store, x.ID)
	require.NoError(t, err)
	require.Len(t, stored, 1)
	require.Equal(t, []any{slackstate.PostSent, "C1", "1.1"}, []any{stored[0].State, stored[0].Channel, stored[0].TS})
	requireChain(t, f.store, x.ID)
	require.Equal(t, int64(2), f.ticket(t, x.ID).Version, "notified once")
}

func (f fixture) ticket(t *testing.T, id string) approvals.Ticket {
	t.Helper()
	x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	return x
}

func TestThereIsOneSender(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	hold := func(who string, lease time.Duration, want bool) {
		t.Helper()
		got, err := f.store.HoldSender(ctx, who, lease)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	before, err := slackstate.ReadConnection(ctx, dbtest.PoolOf(t, f.url))
	require.NoError(t, err)
	require.False(t, before.Sending)
	hold("one", time.Minute, true)
	hold("one", time.Minute, true)
	hold("two", time.Minute, false)
	require.NoError(t, f.store.PutSenderStatus(ctx, "two", slackstate.SenderStatus{Open: true}), "not the sender's")
	want := slackstate.SenderStatus{Open: true, Reason: "auth.test: token_revoked", Since: time.Unix(1, 0).UTC()}
	require.NoError(t, f.store.PutSenderStatus(ctx, "one", want))
	after, err := slackstate.ReadConnection(ctx, dbtest.PoolOf(t, f.url))
	require.NoError(t, err)
	require.True(t, after.Sending)
	require.Equal(t, want, after.Sender)
	hold("one", 0, true)
	hold("two", time.Minute, true)
	require.NoError(t, f.store.LeaveSender(ctx, "one"))
	hold("one", time.Minute, false)
	require.NoError(t, f.store.LeaveSender(ctx, "two"))
	hold("one", time.Minute, true)
}

func TestSenderLeaseRecoversAfterTheClockGoesBack(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const lease = 500 * time.Millisecond
	held, err := f.store.HoldSender(t.Context(), "dead", time.Hour) // half a second, when the clock was an hour ahead
	require.NoError(t, err)
	require.True(t, held)
	held, err = f.store.HoldSender(t.Context(), "next", lease)
	require.NoError(t, err)
	require.False(t, held, "it may be alive, and has a lease to say so")
	require.Eventually(t, func() bool {
		held, err := f.store.HoldSender(t.Context(), "next", lease)
		return err == nil && held
	}, 20*time.Second, lease/5)
}

// TestCardsAndPostsAreReadAtOneMoment has a card recorded between the two: one without a place whose post is sent would seem lost.
func TestCardsAndPostsAreReadAtOneMoment(t *testing.T) {
	t.Parallel()
	f := setup(t)
	c := f.prepareCard(t, f.submit(t, plan(stage(1))))
	p := note("card", "C0X", 2)
	p.Kind, p.TicketID, p.Handle = slackstate.PostCard, c.TicketID, c.Handle
	f.queue(t, p)
	_, _, err := f.store.Messages(t.Context(), []string{c.TicketID}) // or it would wait where its statements are prepared, before both
	require.NoError(t, err)

	sender, watch := superuser(t, f.url), superuser(t, f.url)
	exec(t, sender, `BEGIN; LOCK slack_outbox; UPDATE cards SET posted_to = 'C0X', ts = '1.1';
		UPDATE slack_outbox SET state = 'sent', done_at = now(), channel = 'C0X', ts = '1.1'`)
	var cards map[string][]slackstate.Card
	var posts map[string][]slackstate.Post
	read := make(chan error, 1)
	go func() {
		var err error
		cards, posts, err = f.store.Messages(t.Context(), []string{c.TicketID})
		read <- err
	}()
	dbtest.Eventually(t, "it waits for the posts", func() bool {
		return len(rowsOf(t, watch, `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > 0
	})
	exec(t, sender, `COMMIT`)
	require.NoError(t, <-read)
	require.Equal(t, posts[c.TicketID][0].TS, cards[c.TicketID][0].TS)
}
