package db_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
)

// heldRequest is a request without a key that waits for its outcome. Requests with the same path are equal.
func heldRequest(t *testing.T, path, preset string, changes ...func(*approvals.Submission)) tickets.SubmitRequest {
	t.Helper()
	r := request(t, plan(stage(1)))
	r.Submission.Call.Path, r.Submission.Callback = path, nil
	for _, change := range changes {
		change(&r.Submission)
	}
	waiting := &repeat.Request{Identity: repeat.Identify(r.Submission, preset), Effect: repeat.EffectOf(r.Submission.Call), MayRead: true}
	waiting.Key = repeat.KeyOfClient("", "", waiting.Identity)
	r.Join = &tickets.Join{Mode: tickets.JoinUncollected, Request: waiting.Digest, Waiting: waiting}
	return r
}

func submitted(t *testing.T, s *db.Store, r tickets.SubmitRequest) tickets.SubmitResult {
	t.Helper()
	result, err := s.Submit(t.Context(), r)
	require.NoError(t, err)
	return result
}

func sendCall(t *testing.T, s *db.Store, id string) {
	t.Helper()
	for _, name := range []string{"Decide", "Claim", "BeginExecution", "FinishExecution"} {
		_, err := s.Advance(t.Context(), tickets.Ref{ID: id}, verbs[name].do)
		require.NoError(t, err, name)
	}
}

// onWaiter is a write about a request that waits for a ticket.
func onWaiter(do func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error)) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		w := *submitted(t, s.store, heldRequest(t, "/"+s.name(), "")).Waiter
		exec(t, superuser(t, s.url), `UPDATE ticket_joins SET waiting_until = now() WHERE ticket_id = $1`, w.TicketID) // a renewal is due
		return func(ctx context.Context, lossy *db.Store) (any, error) { return do(ctx, lossy, w) }
	}
}

// waiterWrites are the writes that repeats need, for make faults.
func waiterWrites() map[string]write {
	depart := func(how repeat.Departure) write {
		return onWaiter(func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error) {
			return nil, s.Depart(ctx, w, how)
		})
	}
	return map[string]write{
		"RenewWaiters": onWaiter(func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error) {
			return s.RenewWaiters(ctx, []repeat.Waiter{w})
		}),
		"Deliver": onWaiter(func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error) { return s.Deliver(ctx, w, 0) }),
		"Deliver, an error": onWaiter(func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error) {
			return s.Deliver(ctx, w, time.Hour)
		}),
		"RefreshCards": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			c := s.prepareCard(t, s.submit(t, plan(stage(1))))
			s.posted(t, c.Handle, slackstate.Shown{Channel: "C0X", TS: s.name(), Version: 1})
			return func(ctx context.Context, lossy *db.Store) (any, error) {
				return nil, lossy.RefreshCards(ctx, []string{c.TicketID})
			}
		},
		"Depart, left":   depart(repeat.Left),
		"Depart, told":   depart(repeat.ToldToRepeat),
		"Depart, served": depart(repeat.Served),
		"Collect": onWaiter(func(ctx context.Context, s *db.Store, w repeat.Waiter) (any, error) {
			return nil, s.Collect(ctx, w.TicketID, time.Time{})
		}),
	}
}

func TestJoins(t *testing.T) {
	t.Parallel()
	f := setup(t)
	s := f.store
	deliver := func(t *testing.T, w *repeat.Waiter) bool {
		t.Helper()
		current, err := s.Deliver(t.Context(), *w, 0)
		require.NoError(t, err)
		return current
	}
	withToken := func(token string) func(*approvals.Submission) {
		return func(s *approvals.Submission) {
			s.Call.Method, s.Call.Body = "POST", []byte("Action=RunInstances&ClientToken=0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0"+token)
			s.Call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/x-www-form-urlencoded"}}
		}
	}
	// asFormerRow makes a row look as the release with schema 50 wrote it.
	asFormerRow := func(t *testing.T, id string) {
		t.Helper()
		exec(t, superuser(t, f.url), `UPDATE ticket_joins SET told_waiting = NULL, waiter = NULL, waiting_until = NULL WHERE ticket_id = $1`, id)
	}

	t.Run("OnlyTheLatestWaiterIsServed", func(t *testing.T) {
		t.Parallel()
		first, second := submitted(t, s, heldRequest(t, "/latest", "")), submitted(t, s, heldRequest(t, "/latest", ""))
		require.Equal(t, first.Ticket.ID, second.Ticket.ID)
		replaced, err := s.RenewWaiters(t.Context(), []repeat.Waiter{*second.Waiter, *first.Waiter})
		require.NoError(t, err)
		require.Equal(t, []int{1}, replaced)
		sendCall(t, s, first.Ticket.ID)
		require.False(t, deliver(t, first.Waiter))
		require.True(t, deliver(t, second.Waiter))
		require.NoError(t, s.Depart(t.Context(), *first.Waiter, repeat.Left))
		require.False(t, submitted(t, s, heldRequest(t, "/latest", "")).Replayed)
	})
	t.Run("BrokenResponseIsNotADelivery", func(t *testing.T) {
		t.Parallel()
		first := submitted(t, s, heldRequest(t, "/broken", ""))
		sendCall(t, s, first.Ticket.ID)
		require.True(t, deliver(t, first.Waiter))
		require.NoError(t, s.Depart(t.Context(), *first.Waiter, repeat.Left))
		require.Equal(t, first.Ticket.ID, submitted(t, s, heldRequest(t, "/broken", "")).Ticket.ID)
	})
	t.Run("WaiterOfDeadProcessLapses", func(t *testing.T) {
		t.Parallel()
		first := submitted(t, s, heldRequest(t, "/dead", "aws", withToken("a")))
		require.Equal(t, first.Ticket.ID, submitted(t, s, heldRequest(t, "/dead", "aws", withToken("a"))).Ticket.ID, "the SDK's own retry")
		require.False(t, submitted(t, s, heldRequest(t, "/dead", "aws", withToken("b"))).Replayed, "a second call")
		exec(t, superuser(t, f.url), `UPDATE ticket_joins SET waiting_until = waiting_until - $2::interval WHERE ticket_id = $1`, first.Ticket.ID, repeat.Lease)
		require.Equal(t, first.Ticket.ID, submitted(t, s, heldRequest(t, "/dead", "aws", withToken("c"))).Ticket.ID)
	})
	t.Run("FormerRowJoinsWithAnotherAWSToken", func(t *testing.T) {
		t.Parallel()
		first := submitted(t, s, heldRequest(t, "/former-aws", "", withToken("1")))
		asFormerRow(t, first.Ticket.ID)
		sendCall(t, s, first.Ticket.ID)
		again := submitted(t, s, heldRequest(t, "/former-aws", "aws", withToken("2")))
		require.Equal(t, first.Ticket.ID, again.Ticket.ID)
		require.NoError(t, s.Collect(t.Context(), again.Ticket.ID, time.Time{}))
		require.False(t, submitted(t, s, heldRequest(t, "/former-aws", "aws", withToken("6"))).Replayed)
	})
	t.Run("AllowedCallIsJoinedOnlyOnceItsClientHasLeft", func(t *testing.T) {
		t.Parallel()
		allowed := func() tickets.SubmitRequest {
			r := heldRequest(t, "/former-allowed", "")
			r.Plan.Action, r.Plan.Stages = approvals.ActionAllow, nil
			return r
		}
		submitted(t, s, allowed())
		second := submitted(t, s, allowed())
		require.False(t, second.Replayed)
		require.NoError(t, s.Depart(t.Context(), *second.Waiter, repeat.ToldToRepeat))
		require.Equal(t, second.Ticket.ID, submitted(t, s, allowed()).Ticket.ID, "the client was told to repeat")
	})
	t.Run("ReleasedJoinFieldsStillWork", func(t *testing.T) {
		t.Parallel()
		released := func() tickets.SubmitRequest {
			r := heldRequest(t, "/released", "")
			r.Join = &tickets.Join{Mode: tickets.JoinUncollected, Request: [32]byte{1}}
			return r
		}
		id := submitted(t, s, released()).Ticket.ID
		sendCall(t, s, id)
		require.Equal(t, id, submitted(t, s, released()).Ticket.ID)
		require.NoError(t, s.Collect(t.Context(), id, time.Time{}))
		require.False(t, submitted(t, s, released()).Replayed)
	})
	t.Run("HistoryNamesTheCallersOtherTickets", func(t *testing.T) {
		t.Parallel()
		open := func(changes ...func(*approvals.Submission)) approvals.Ticket {
			r := heldRequest(t, "/history", "", changes...)
			r.Join = nil
			return submitted(t, s, r).Ticket
		}
		otherBody := func(s *approvals.Submission) { s.Call.Body = []byte(`{"reason":"else"}`) }
		denied, sent, waiting, nearby := open(), open(), open(), open(otherBody)
		_, err := s.Advance(t.Context(), tickets.Ref{ID: denied.ID}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.Decide(person("ana"), approvals.Decision{Person: "ana", Verdict: approvals.Deny, Comment: "no", Digest: x.Digest}, directory, now)
		})
		require.NoError(t, err)
		sendCall(t, s, sent.ID)
		sendCall(t, s, open(otherBody).ID)
		open(func(s *approvals.Submission) { s.Caller = "another-bot" })
		h, err := s.CallHistory(t.Context(), open(), "")
		require.NoError(t, err)
		for list, want := range map[*[]repeat.Past]approvals.Ticket{&h.Denied: denied, &h.Sent: sent, &h.Waiting: waiting, &h.Nearby: nearby} {
			require.Len(t, *list, 1)
			require.Equal(t, want.ID, (*list)[0].ID)
		}
		require.Equal(t, []string{"ana"}, h.Denied[0].DeniedBy)
	})
}

func TestJoinCommitsWithItsEvent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := submitted(t, f.store, heldRequest(t, "/a", ""))
	super := superuser(t, f.url)
	exec(t, super, `ALTER TABLE service_events ADD CONSTRAINT injected CHECK (type <> 'request.joined')`)
	_, err := f.store.Submit(t.Context(), heldRequest(t, "/a", ""))
	require.ErrorContains(t, err, "injected")
	replaced, err := f.store.RenewWaiters(t.Context(), []repeat.Waiter{*first.Waiter})
	require.NoError(t, err)
	require.Empty(t, replaced, "a join that was not recorded takes nothing over")
}
