package notify_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

// badAnswers are ways in which a call can end without anybody knowing what came of it, or
// with Slack saying that nothing did.
var badAnswers = map[string]emulator.Fault{
	"posted, and the answer is lost": {Kind: emulator.CommitThenDrop},
	"lost on the way":                {Kind: emulator.Drop},
	"server error":                   {Kind: emulator.ServerError},
	"a page of a proxy":              {Kind: emulator.HTML},
	"no, without a word":             {Kind: emulator.SilentFailure},
	"internal error":                 {Kind: emulator.ErrorReply, Error: "internal_error"},
	"fatal error":                    {Kind: emulator.ErrorReply, Error: "fatal_error"},
	"too many":                       {Kind: emulator.RateLimited, RetryAfter: 1},
	"too many, and posted":           {Kind: emulator.CommitThenLimit, RetryAfter: 1},
	"twice in doubt":                 {Kind: emulator.CommitThenDrop, Times: 2},
}

func TestE2ELostResponseAtAnyStepLeavesOneCorrectCard(t *testing.T) {
	t.Parallel()
	for name, fault := range badAnswers {
		for _, method := range []string{"chat.postMessage", "conversations.history", "chat.update", "auth.test"} {
			t.Run(method+": "+name, func(t *testing.T) {
				t.Parallel()
				s := newStation(t)
				fault.Method = method
				if method == "conversations.history" { // there is a search only for what is in doubt
					s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
				}
				s.space.AddFault(fault)
				s.send()
				x := s.submit("#approvals")
				settle.Wait(s.tb, s.url)
				s.requireShown(x.ID)
				s.deny(x.ID)
				settle.Wait(s.tb, s.url)
				cards := s.cardsIn("approvals")
				require.Len(t, cards, 1)
				require.Contains(t, cards[0].Text, "Denied")
				require.Empty(t, cards[0].Buttons)
				require.Equal(t, 1, s.notified(x.ID))
			})
		}
	}
}

func TestE2EWithoutHistoryADuplicateIsAcceptedAndFollowsOnceItIsPressed(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*emulator.Config){
		"slack knows the message again": func(*emulator.Config) {},
		"slack does not":                func(c *emulator.Config) { c.IgnoreClientMsgID = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStation(t, mute, change)
			s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
			s.send()
			x := s.submit("#approvals")
			settle.Wait(s.tb, s.url)
			cards := s.cardsIn("approvals")
			require.Len(t, cards, 2, "the one whose place is not known, and another")
			require.Equal(t, cards[0].Buttons[0].Value, cards[1].Buttons[0].Value, "both carry one handle")
			require.NoError(t, s.store.AdoptCopy(t.Context(), handleOf(cards[0]), cards[0].Channel, cards[0].TS), "somebody presses the first")
			s.deny(x.ID)
			settle.Wait(s.tb, s.url)
			for _, m := range s.cardsIn("approvals") {
				require.Contains(t, m.Text, "Denied")
			}
			require.Equal(t, 1, s.notified(x.ID))
		})
	}
}

func TestE2EWithoutHistoryANoteIsNotPostedTwice(t *testing.T) {
	t.Parallel()
	s := newStation(t, mute)
	s.send()
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
	s.remind(x.ID)
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("approvals"), 2)
	require.Equal(t, []string{"card #approvals sent", "note C0APPROVALS dropped"}, s.posts(x.ID))
}

func TestStalledTicketGetsNoReminder(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	x := s.submit("#approvals")
	s.advance(x.ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Reassess(approvals.Directory{}, now)
	})
	settle.Wait(s.tb, s.url)
	before := len(s.channel("approvals"))
	s.remind(x.ID)
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("approvals"), before)
}

// remind has the reminder of a ticket fall due.
func (s *station) remind(id string) {
	s.tb.Helper()
	s.advance(id, func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		return x.Remind(x.Stage, 1, x.CreatedAt.Add(2*time.Minute))
	})
}

// handleOf is what the buttons of a card lead to.
func handleOf(card emulator.Message) string {
	handle, _, _ := strings.Cut(card.Buttons[0].Value, ".")
	return handle
}

func TestCardWithALostResponseIsFoundByAClick(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
	s.space.AddFault(emulator.Fault{Method: "conversations.history", Kind: emulator.ErrorReply, Error: "internal_error", Times: 1000})
	s.send()
	x := s.submit("#approvals")
	dbtest.Eventually(s.tb, "it is there", func() bool { return len(s.channel("approvals")) == 1 })
	card := s.channel("approvals")[0]
	require.NoError(t, s.store.AdoptCopy(t.Context(), handleOf(card), card.Channel, card.TS))
	settle.Wait(s.tb, s.url)
	s.requireShown(x.ID)
	require.Equal(t, []string{"card #approvals sent"}, s.posts(x.ID))
	require.Len(t, s.channel("approvals"), 1)
	require.Equal(t, 1, s.notified(x.ID))
}

// The planner replaces the queued post of a stage that has ended. If the sender claims that post at the same moment, both stay.
func TestE2ESecondPostOfACardWaitsForAnUnconfirmedOne(t *testing.T) {
	t.Parallel()
	for _, kind := range []emulator.FaultKind{emulator.CommitThenDrop, emulator.Drop} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := newStation(t)
			x := s.submit("#approvals")
			require.NoError(t, s.store.QueuePosts(t.Context(), []slackstate.Post{{
				Name: "second", TicketID: x.ID, Kind: slackstate.PostCard, Handle: s.everyCard()[0].Handle, Destination: "#approvals", Priority: 7,
			}}))
			s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: kind})
			s.send()
			settle.Wait(t, s.url)
			s.deny(x.ID)
			settle.Wait(t, s.url)

			cards := s.cardsIn("approvals")
			require.NotEmpty(t, cards)
			require.Contains(t, cards[0].Text, "Denied")
			require.Len(t, cards, 1)
			require.Equal(t, 1, s.notified(x.ID))
		})
	}
}

func TestE2ECardCatchesUpAfterManyFailedUpdates(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	x := s.submit("#approvals")
	settle.Wait(t, s.url)
	s.space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.ServerError, Times: 10})
	s.deny(x.ID)
	settle.Wait(t, s.url)
	require.Contains(t, s.cardOf(x.ID).Text, "Denied")
}

func TestE2EAnArchivedChannelHasItsFallback(t *testing.T) {
	t.Parallel()
	s := newStation(t, func(c *emulator.Config) { c.Workspace.Channels[0].Archived = true })
	s.send()
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	require.Empty(t, s.channel("approvals"))
	require.Len(t, s.channel("fallback"), 1)
	require.Equal(t, []string{"card #approvals dead", "card #fallback sent"}, s.posts(x.ID))
	posts, err := dbtest.Posts(t.Context(), s.store, x.ID)
	require.NoError(t, err)
	require.Equal(t, "is_archived", posts[0].Reason)
}

func TestE2EACardThatCannotBeUpdatedHasItsOutcomeBelowOnce(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"edit_window_closed", "cant_update_message", "is_inactive", "block_mismatch"} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			s := newStation(t)
			s.send()
			x := s.submit("#approvals")
			settle.Wait(s.tb, s.url)
			s.space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.ErrorReply, Error: code, Times: 1000})
			s.progress(x.ID)
			settle.Wait(s.tb, s.url)
			require.Len(t, s.channel("approvals"), 1, "nothing is said before the end")
			s.deny(x.ID)
			settle.Wait(s.tb, s.url)
			require.NoError(t, s.planner.Changed(t.Context(), x.ID))
			settle.Wait(s.tb, s.url)
			all := s.channel("approvals")
			require.Len(t, all, 2)
			require.Equal(t, all[0].TS, all[1].ThreadTS)
			require.Contains(t, all[1].Text, "Denied")
			if code == "is_inactive" { // a channel that takes the outcome is taken to be open again, once
				dbtest.Eventually(s.tb, "it is tried once more", func() bool { return s.calls.count("chat.update") == 2 })
				return
			}
			cards, err := dbtest.Cards(t.Context(), s.store, x.ID)
			require.NoError(t, err)
			require.Equal(t, code, cards[0].Frozen)
			versions := 1
			if code == "block_mismatch" { // also the plain card and the text
				versions = 3
			}
			require.Equal(t, versions, s.calls.count("chat.update"), "it is not tried again")
		})
	}
}

func TestE2ECardsOfAnArchivedChannelAreBroughtUpToDateWhenItIsOpenAgain(t *testing.T) {
	t.Parallel()
	archive := func(s *station, archived bool) {
		require.True(t, s.space.UpdateChannel("C0APPROVALS", func(c *emulator.Channel) { c.Archived = archived }))
	}
	for name, found := range map[string]func(*station){
		"slack says so": func(s *station) { require.NoError(t, s.planner.ChannelOpen(t.Context(), "C0APPROVALS")) },
		"a post works":  func(s *station) { s.submit("#approvals") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStation(t)
			s.send()
			open, over := s.submit("#approvals"), s.submit("#approvals")
			settle.Wait(s.tb, s.url)
			archive(s, true)
			s.progress(open.ID)
			s.deny(over.ID)
			settle.Wait(s.tb, s.url)
			require.NotEmpty(t, s.cardOf(over.ID).Buttons, "nobody can change what is there")
			archive(s, false)
			found(s)
			dbtest.Eventually(s.tb, "the card says how its ticket ended", func() bool { return strings.Contains(s.cardOf(over.ID).Text, "Denied") })
			settle.Wait(s.tb, s.url)
			require.Empty(t, s.cardOf(over.ID).Buttons)
			for _, id := range []string{open.ID, over.ID} {
				cards, err := dbtest.Cards(t.Context(), s.store, id)
				require.NoError(t, err)
				require.Empty(t, cards[0].Frozen)
			}
		})
	}
}

func TestE2EDeletedCardIsRepostedWhileTheStageIsOpen(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*station, string){"reminded": (*station).remind, "changed": (*station).progress} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStation(t)
			s.send()
			x := s.submit("#approvals")
			settle.Wait(s.tb, s.url)
			old := s.channel("approvals")[0]
			require.True(t, s.space.Delete(old.Channel, old.TS))
			next(s, x.ID)
			settle.Wait(s.tb, s.url)
			all := s.channel("approvals")
			require.Len(t, all, 1, "a card, and no note that refers to none")
			require.Equal(t, old.Buttons[0].Value, all[0].Buttons[0].Value)
			s.requireShown(x.ID)
			s.deny(x.ID)
			settle.Wait(s.tb, s.url)
			require.Len(t, s.channel("approvals"), 1)
			require.Contains(t, s.channel("approvals")[0].Text, "Denied")
		})
	}
}

func TestE2EDeletedCardIsDetectedWithoutATicketChange(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send(func(c *notify.SenderConfig) { c.Look = 100 * time.Millisecond })
	x, over := s.submit("#approvals"), s.submit("#fallback")
	settle.Wait(s.tb, s.url)
	s.deny(over.ID)
	settle.Wait(s.tb, s.url)
	for _, room := range []string{"approvals", "fallback"} {
		card := s.channel(room)[0]
		require.True(t, s.space.Delete(card.Channel, card.TS))
	}
	dbtest.Eventually(s.tb, "the card is there again", func() bool { return len(s.channel("approvals")) == 1 })
	settle.Wait(s.tb, s.url)
	s.requireShown(x.ID)
	require.Empty(t, s.channel("fallback"), "nobody is to decide on it")
}

func TestE2EBlocksThatSlackDoesNotTakeAreReplacedByPlainText(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.ErrorReply, Error: "invalid_blocks"})
	s.send()
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	all := s.channel("approvals")
	require.Len(t, all, 1)
	require.Contains(t, all[0].Summary, "Approval needed")
	require.Equal(t, 2, s.calls.count("chat.postMessage"))
	cards, err := dbtest.Cards(t.Context(), s.store, x.ID)
	require.NoError(t, err)
	require.Empty(t, cards[0].Rendered, "what was kept is not what is shown")
}

func TestE2EUpdatesAreCoalescedToTheLast(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	// On a busy machine, the changes below can outlast the usual timeout. The sender would then repeat its update.
	sender, _ := s.send(func(c *notify.SenderConfig) {
		c.Client = newClient(t, s.space.APIURL(), s.calls, 2*time.Minute)
		c.CallLease = 5 * time.Minute
	})
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	before := s.calls.count("chat.update")
	s.space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.Hang})
	s.progress(x.ID)
	dbtest.Eventually(s.tb, "an update is under way", func() bool { return s.calls.count("chat.update") == before+1 })
	for range 20 {
		s.progress(x.ID)
		sender.Wake()
	}
	s.deny(x.ID)
	s.space.ReleaseHangs()
	settle.Wait(s.tb, s.url)
	require.Contains(t, s.channel("approvals")[0].Text, "Denied")
	require.Equal(t, before+2, s.calls.count("chat.update"), "one while it changed, and one for all that came meanwhile")
}

func TestE2EOutcomesAreSentFirst(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	_, stop := s.send()
	shown, denied := s.submit("#one"), s.submit("#three")
	settle.Wait(s.tb, s.url)
	stop()
	s.calls.forget()
	s.remind(shown.ID)
	s.submit("#two")
	s.deny(denied.ID)
	require.NoError(t, s.store.OpenedHome(t.Context(), "T0EMULATOR", "U0ANA", "ana"))

	s.send(func(c *notify.SenderConfig) { c.InFlight = 1 })
	settle.Wait(s.tb, s.url)
	dbtest.Eventually(s.tb, "the home tab is published", func() bool { return s.calls.count("views.publish") == 1 })
	var outcome string
	for _, c := range s.space.Snapshot().Channels {
		if c.User == "U0DORA" {
			outcome = c.Messages[0].TS
		}
	}
	card, reminder := s.channel("two")[0].TS, s.channel("one")[1].TS
	require.Less(t, outcome, card, "what ends a ticket, then a new card")
	require.Less(t, card, reminder, "then a reminder")
	s.calls.before(t, "chat.update", "chat.postMessage")
	s.calls.before(t, "chat.postMessage", "views.publish")
}

func TestE2ETheBreakerStopsEverythingAndClosesByItself(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	sender, _ := s.send()
	s.submit("#one")
	settle.Wait(s.tb, s.url)
	s.space.SetOutage(true)
	for range 10 {
		s.submit("#approvals")
	}
	dbtest.Eventually(s.tb, "it opens", func() bool { return sender.Status().Open })
	require.NotEmpty(t, sender.Status().Reason)
	pool := dbtest.PoolOf(t, s.url)
	dbtest.Eventually(s.tb, "every process can see it", func() bool {
		seen, err := slackstate.ReadConnection(t.Context(), pool)
		return err == nil && seen.Sending && seen.Sender.Open
	})
	dbtest.Eventually(s.tb, "it is probed", func() bool { return s.calls.count("auth.test") > 3 })
	require.Less(t, s.calls.count("chat.postMessage"), 30, "not everything is tried again and again")
	s.space.SetOutage(false)
	settle.Wait(s.tb, s.url)
	require.False(t, sender.Status().Open)
	require.Len(t, s.channel("approvals"), 10)
}

func TestE2EARevokedTokenStopsEverythingUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	sender, _ := s.send()
	s.space.SetAuthError("token_revoked")
	x := s.submit("#approvals")
	dbtest.Eventually(s.tb, "it opens", func() bool { return sender.Status().Open })
	require.Contains(t, sender.Status().Reason, "token_revoked")
	dbtest.Eventually(s.tb, "it was certainly not posted", func() bool { return s.posts(x.ID)[0] == "card #approvals queued" })
	posts := s.calls.count("chat.postMessage")
	probes := s.calls.count("auth.test")
	dbtest.Eventually(s.tb, "it is probed", func() bool { return s.calls.count("auth.test") > probes+2 })
	require.Equal(t, posts, s.calls.count("chat.postMessage"))
	s.space.SetAuthError("")
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("approvals"), 1)
}

func TestE2EOfTwoSendersOneSendsAndTheOtherTakesOver(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	short := func(c *notify.SenderConfig) { c.Lease = 2 * time.Second }
	_, stop := s.send(short)
	s.submit("#one")
	settle.Wait(s.tb, s.url)
	s.send(short)
	for range 30 {
		s.submit("#approvals")
	}
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("approvals"), 30)
	stop()
	s.submit("#two")
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("two"), 1)
	require.Equal(t, 32, s.calls.count("chat.postMessage"))
}

func TestE2EASenderThatCannotReachSlackLeavesItToOthers(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	cutOff, _ := s.send(func(c *notify.SenderConfig) {
		c.Client = newClient(t, "http://127.0.0.1:1/api/", &tape{at: map[string][]time.Time{}}, 9*time.Second)
		c.Lease, c.Pause, c.LongestPause = time.Second, 1500*time.Millisecond, time.Minute
	})
	for range 6 {
		s.submit("#approvals")
	}
	dbtest.Eventually(s.tb, "it has given up for now", func() bool { return cutOff.Status().Open })
	s.send()
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("approvals"), 6)
}

func TestHomeTabsArePublishedAndThoseThatCannotBeAreForgotten(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	require.NoError(t, s.store.OpenedHome(t.Context(), "T0EMULATOR", "U0ANA", "ana"))
	require.NoError(t, s.store.OpenedHome(t.Context(), "T0EMULATOR", "U0NOBODY", ""))
	dbtest.Eventually(s.tb, "it is published", func() bool {
		_, there := s.space.PublishedHome("U0ANA")
		return there
	})
	dbtest.Eventually(s.tb, "both were seen to", func() bool { return s.calls.count("views.publish") == 2 })
}

func TestMessageMetadataHasOnlyItsID(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.send()
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	posts, err := dbtest.Posts(t.Context(), s.store, x.ID)
	require.NoError(t, err)
	m := s.channel("approvals")[0]
	require.Equal(t, map[string]any{
		"event_type": "countersign_post", "event_payload": map[string]any{"outbox_id": posts[0].ID.String()},
	}, m.Metadata)
	require.NotEmpty(t, m.ClientMsgID)
	require.False(t, strings.Contains(m.ClientMsgID, posts[0].ID.String()))
}

func TestE2EShreddingPostsNothingForADeletedCard(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) *station{
		"alone":      func(t *testing.T) *station { t.Helper(); return newStation(t) },
		"in a batch": func(t *testing.T) *station { t.Helper(); return newBatchStation(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			s.send()
			ids := []string{s.submit("#approvals").ID, s.submit("#approvals").ID}
			settle.Wait(s.tb, s.url)
			for _, id := range ids {
				s.deny(id)
			}
			// A batch's outcome waits for the end of its period, which could otherwise come after the count below.
			_, err := dbtest.PoolOf(t, s.url).Exec(t.Context(), `UPDATE slack_outbox SET due_at = now() WHERE state = 'queued'`)
			require.NoError(t, err)
			settle.Wait(s.tb, s.url)
			for _, m := range s.channel("approvals") {
				require.True(t, s.space.Delete(m.Channel, m.TS))
			}
			posted := s.calls.count("chat.postMessage")
			for _, id := range slices.Backward(ids) {
				s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
					return x.Shred(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "api"}, "erasure", now)
				})
				settle.Wait(s.tb, s.url)
			}
			require.Equal(t, posted, s.calls.count("chat.postMessage"))
		})
	}
}

func TestE2EChannelOfAWorkspaceWithoutTheAppHasItsFallback(t *testing.T) {
	t.Parallel()
	s := newStation(t)
	s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.ErrorReply, Error: "team_access_not_granted"})
	s.send()
	x := s.submit("#approvals")
	settle.Wait(s.tb, s.url)
	require.Equal(t, []string{"card #approvals dead", "card #fallback sent"}, s.posts(x.ID))
}
