package notify_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

// open submits a call that ana can approve in #approvals. It plans nothing.
func (s *changingStation) open(method, body string, change ...func(*approvals.Plan)) string {
	s.tb.Helper()
	id, err := uuid.NewV7()
	require.NoError(s.tb, err)
	caller, _ := s.config.Caller("payroll-bot")
	sub := approvals.Submission{
		ID: approvals.TicketID(id), Caller: caller.Name, Call: approvals.Call{Upstream: "billing", Method: method, Path: "/limits", Body: []byte(body)},
	}
	plan := s.config.Plan(caller, "", sub.Call, wallClock())
	for _, f := range change {
		f(&plan)
	}
	_, err = s.store.Submit(s.tb.Context(), tickets.SubmitRequest{
		Submission: sub, Plan: plan, Directory: s.config.Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: sub.ID},
	})
	require.NoError(s.tb, err)
	return sub.ID
}

func (s *changingStation) announce(id string) string {
	s.tb.Helper()
	require.NoError(s.tb, s.planner.Notify(s.tb.Context(), approvals.Notify{TicketID: id, Seq: 1}))
	return id
}

// finish sends an approved call, with an outcome.
func (s *changingStation) finish(id string, o approvals.Outcome) {
	s.tb.Helper()
	dir := s.config.Directory()
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Claim("w", dir, x.Plan, now)
	})
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.BeginExecution(x.Epoch, "w", x.Digest, dir, x.Plan, now)
	})
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.FinishExecution(x.Epoch, "w", o, now)
	})
}

func success() approvals.Outcome {
	return approvals.Outcome{Kind: approvals.Answered, Success: true, Result: &approvals.Result{
		ResultSummary: approvals.ResultSummary{Status: 200, ExecutedAt: wallClock()},
	}}
}

func (s *changingStation) resolve(id string) {
	s.tb.Helper()
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Resolve(approvals.Actor{Kind: approvals.ActorPerson, Name: "chen"}, true, "it is in the ledger", now)
	})
}

// direct returns the direct messages to a user, oldest first.
func (s *station) direct(user string) []emulator.Message {
	for _, c := range s.space.Snapshot().Channels {
		if c.User == user {
			return c.Messages
		}
	}
	return nil
}

func TestTicketThatEndsBeforeItsCardIsPostedStillGetsOne(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t)
	queued, unplanned := s.announce(s.open("POST", "queued")), s.open("POST", "unplanned")
	for _, id := range []string{queued, unplanned} {
		s.approve(id, "ana")
		s.finish(id, success())
	}
	s.announce(unplanned)
	s.announce(s.open("POST", "open"))
	s.send(func(c *notify.SenderConfig) { c.InFlight = 1 })
	settle.Wait(s.tb, s.url)
	cards := s.cardsIn("approvals")
	require.Len(t, cards, 3)
	require.Contains(t, cards[0].Text, "Approval needed", "it goes first")
	for _, card := range cards[1:] {
		require.Contains(t, card.Text, "Succeeded")
		require.Empty(t, card.Buttons)
	}
}

func TestE2EClosedCardGoesToTheFallbackChannel(t *testing.T) {
	t.Parallel()
	s := newStation(t, func(c *emulator.Config) { c.Workspace.Channels[0].Archived = true })
	s.deny(s.submit("#approvals").ID)
	s.send()
	settle.Wait(s.tb, s.url)
	require.Len(t, s.channel("fallback"), 1)
	require.Contains(t, s.channel("fallback")[0].Text, "Denied")
}

func TestE2ECopyThatCannotBeFoundIsReplaced(t *testing.T) {
	t.Parallel()
	for name, channel := range map[string]string{"in a channel": "#approvals", "in a direct message": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newChangingStation(t, everyone, "[ana]")
			s.space.SetScopes(emulator.DefaultScopes())
			messages := func() []emulator.Message { return append(s.channel("approvals"), s.direct("U0ANA")...) }
			s.space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
			id := s.submit(channel).ID
			_, stop := s.send(func(c *notify.SenderConfig) { c.Settle = time.Second })
			dbtest.Eventually(s.tb, "Slack has the first copy", func() bool { return len(messages()) > 0 })
			stop()
			s.deny(id)
			s.send()
			settle.Wait(s.tb, s.url)
			s.progress(id) // the line outlasts an update
			settle.Wait(s.tb, s.url)
			all := messages()
			require.Len(t, all, 2)
			require.Contains(t, all[1].Text, "Denied")
			require.Contains(t, all[1].Text, "this one replaces it")
		})
	}
}

func TestEveryoneWhoWasToldUnknownHearsTheResolution(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t, "groups:", "operators: [chen, dora]\ngroups:")
	s.send()
	id := s.announce(s.open("POST", "{}"))
	s.approve(id, "ana")
	s.finish(id, approvals.Outcome{Kind: approvals.Unknown})
	settle.Wait(s.tb, s.url)
	require.Contains(t, s.direct("U0DORA")[0].Text, "resolve the ticket: ask @chen.", "dora is a requester")

	s.resolve(id)
	settle.Wait(s.tb, s.url)
	require.Len(t, s.direct("U0DORA"), 2, "an edit alone notifies no one")
	require.Regexp(t, `^Succeeded: POST billing /limits · tkt_\S+$`, s.direct("U0DORA")[0].Text)
	for _, m := range append(s.channel("approvals"), s.direct("U0DORA")[1]) {
		require.Contains(t, m.Text, "found that the call took effect")
		require.Contains(t, m.Text, "it is in the ledger")
		require.NotContains(t, m.Text, "unknown")
	}
}

func TestE2ECardThatCannotBeEditedGetsItsResolutionBelow(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t)
	s.send()
	id := s.announce(s.open("POST", "{}"))
	settle.Wait(s.tb, s.url)
	s.space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.ErrorReply, Error: "edit_window_closed", Times: 1000})
	s.approve(id, "ana")
	s.finish(id, approvals.Outcome{Kind: approvals.Unknown})
	settle.Wait(s.tb, s.url)
	s.resolve(id)
	settle.Wait(s.tb, s.url)
	require.Len(t, s.notes(), 2)
	require.Contains(t, s.notes()[1], "found that the call took effect")
}

func TestE2ENoticeToRepeatARequestFollowsItsTicket(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t)
	s.send()
	id := s.announce(s.open("POST", "{}", func(p *approvals.Plan) { p.OnRepeat = true }))
	s.approve(id, "ana")
	s.flush()
	require.Contains(t, s.direct("U0DORA")[0].Text, "Run the same command again")
	s.finish(id, success())
	settle.Wait(s.tb, s.url)
	require.Len(t, s.direct("U0DORA"), 1)
	require.Contains(t, s.direct("U0DORA")[0].Text, "Succeeded")
	require.NotContains(t, s.direct("U0DORA")[0].Text, "again")
}

func TestE2EOlderWriteSaysThatANewerOneWasSent(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t)
	s.send()
	older, patch, post := s.announce(s.open("PUT", "1")), s.announce(s.open("PATCH", "2")), s.announce(s.open("POST", "3"))
	newer, newest, otherPost := s.announce(s.open("PUT", "4")), s.announce(s.open("PUT", "5")), s.announce(s.open("POST", "6"))
	s.approve(patch, "ana")
	settle.Wait(s.tb, s.url)
	s.approve(newer, "ana")
	s.finish(newer, success())
	settle.Wait(s.tb, s.url)
	for _, id := range []string{older, patch} {
		require.Contains(t, s.cardOf(id).Text, "A newer call to this path was sent")
	}
	require.NotContains(t, s.cardOf(newest).Text, "newer call")
	require.Contains(t, s.cardOf(newest).Text, "waiting for the same method and path")
	for _, id := range []string{post, otherPost} {
		require.NotContains(t, s.cardOf(id).Text, "path")
	}
}

func TestE2EDelegateWhoWasAskedAnywayGetsNoNote(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t, "approvals: 1", "approvals: 2")
	s.send()
	waiting, voted := s.announce(s.open("POST", "1")), s.announce(s.open("POST", "2"))
	s.approve(voted, "chen")
	settle.Wait(s.tb, s.url)
	s.reload("approvals: 1", "approvals: 2", anaIsHere, anaIsAway())
	s.plan()
	for _, id := range []string{waiting, voted} {
		s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.Reassess(s.config.Directory(), now)
		})
	}
	s.flush()
	require.Empty(t, s.notes())
}

func TestE2EDelegateGetsOneNoteIfTheEventComesLate(t *testing.T) {
	t.Parallel()
	s := newChangingStation(t, everyone, "[ana, bo]")
	s.send()
	id := s.submit("#approvals").ID
	settle.Wait(s.tb, s.url)
	s.reload(everyone, "[ana, bo]", anaIsHere, anaIsAway())
	s.pass()
	s.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Reassess(s.config.Directory(), now)
	})
	s.flush()
	require.Len(t, s.notes(), 1)
}
