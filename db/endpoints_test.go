package db_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/internal/health"
)

const hooks = "https://hooks.example.com:443"

// terms are of an endpoint that takes this much.
func terms(concurrency int, rate health.Rate) func(callbacks.Delivery) callbacks.Terms {
	return func(callbacks.Delivery) callbacks.Terms {
		return callbacks.Terms{Listed: true, Waived: true, Concurrency: concurrency, Limits: health.Limits{Rate: rate, Breaker: health.Endpoints()}, Lease: time.Minute}
	}
}

// owed makes a ticket with a pending callback.
func (f fixture) owed(t *testing.T) callbacks.Wanted {
	t.Helper()
	x := f.advance(t, f.submit(t, plan(stage(1))).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(caller(), "no longer needed", now)
	})
	return callbacks.Wanted{TicketID: x.ID, Seq: x.CallbackSeq}
}

func caller() approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot", Via: "api"}
}

func (f fixture) claimDelivery(t *testing.T, w callbacks.Wanted, worker string, terms func(callbacks.Delivery) callbacks.Terms) callbacks.DeliveryClaim {
	t.Helper()
	c, err := f.store.ClaimDelivery(t.Context(), w, worker, terms)
	require.NoError(t, err)
	return c
}

// record ends an attempt, with another one an hour later unless the receiver took it.
func (f fixture) record(t *testing.T, c callbacks.DeliveryClaim, ok bool) (callbacks.Recorded, error) {
	t.Helper()
	return recordOn(t.Context(), f.store, c, ok)
}

func recordOn(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim, ok bool) (callbacks.Recorded, error) {
	rec := callbacks.AttemptRecord{Delivery: c.Delivery, OK: ok, Limits: health.Limits{Breaker: health.Endpoints()}}
	return s.RecordAttempt(ctx, rec, func(x approvals.Ticket, _ callbacks.Delivery, now time.Time) (approvals.Transition, error) {
		a := approvals.DeliveryAttempt{Seq: c.Seq, Number: c.Attempts + 1}
		if ok {
			return x.Delivered(c.ClaimedBy, a, now)
		}
		a.NextAt = now.Add(time.Hour)
		return x.DeliveryFailed(c.ClaimedBy, a, now)
	})
}

func TestEndpointSlotsAreCountedAndFreed(t *testing.T) {
	t.Parallel()
	f := setup(t)
	two := terms(2, health.Rate{})
	var wanted []callbacks.Wanted
	for range 4 {
		wanted = append(wanted, f.owed(t))
	}
	first, second := f.claimDelivery(t, wanted[0], "w1", two), f.claimDelivery(t, wanted[1], "w2", two)
	require.Equal(t, callbacks.Admitted, first.Admission)
	require.Equal(t, callbacks.Admitted, second.Admission)
	require.NotEmpty(t, first.Payload)
	require.Equal(t, callbacks.NoRoom, f.claimDelivery(t, wanted[2], "w1", two).Admission)
	require.Equal(t, callbacks.Taken, f.claimDelivery(t, wanted[0], "w2", two).Admission)
	got, err := f.record(t, first, true)
	require.NoError(t, err)
	require.True(t, got.Waiting)
	next := f.claimDelivery(t, callbacks.Wanted{EndpointID: first.EndpointID}, "w1", two)
	require.Equal(t, callbacks.Admitted, next.Admission)
	require.Equal(t, wanted[2].TicketID, next.TicketID, "the one that has waited longest")
	require.NoError(t, f.store.ReleaseDelivery(t.Context(), next.Delivery, time.Hour))
	require.Equal(t, callbacks.TooEarly, f.claimDelivery(t, wanted[2], "w1", two).Admission)
	require.Equal(t, wanted[3].TicketID, f.claimDelivery(t, callbacks.Wanted{EndpointID: first.EndpointID}, "w1", two).TicketID)
	require.Equal(t, callbacks.NothingDue, f.claimDelivery(t, wanted[0], "w1", two).Admission, "it is delivered")
	require.Equal(t, callbacks.NothingDue, f.claimDelivery(t, callbacks.Wanted{TicketID: wanted[0].TicketID, Seq: 99}, "w1", two).Admission, "there is none")
	require.Equal(t, callbacks.Unlisted, f.claimDelivery(t, f.owed(t), "w1", func(callbacks.Delivery) callbacks.Terms { return callbacks.Terms{} }).Admission)
}

func TestExpiredClaimCanBeTakenOver(t *testing.T) {
	t.Parallel()
	f := setup(t)
	four := terms(4, health.Rate{})
	w := f.owed(t)
	late := f.claimDelivery(t, w, "w1", four)
	require.NoError(t, f.store.Heartbeat(t.Context(), "w2"))
	n, err := f.store.FreeDeliveries(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, n, "of a worker that is not known")
	again := f.claimDelivery(t, w, "w2", four)
	require.Equal(t, callbacks.Admitted, again.Admission)
	n, err = f.store.FreeDeliveries(t.Context())
	require.NoError(t, err)
	require.Zero(t, n)
	_, err = f.record(t, late, false)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), "a failure of it says nothing")
	_, err = f.record(t, late, true)
	require.NoError(t, err, "the receiver has it, whoever brought it")
	_, err = f.record(t, again, false)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err))
	trail, err := f.store.Events(t.Context(), tickets.Ref{ID: w.TicketID}, 2, 10)
	require.NoError(t, err)
	require.Len(t, trail, 1)
	require.Equal(t, approvals.EventCallbackDelivered, trail[0].Type)
}

func TestEndpointRateIsRespected(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{{Caller: "payroll-bot", Origin: hooks, ProbeURL: hooks + "/v"}}))
	e, err := f.store.Endpoint(t.Context(), "payroll-bot", hooks)
	require.NoError(t, err)
	four := terms(4, health.Rate{N: 100, Per: time.Second})
	w := f.owed(t)
	require.Equal(t, callbacks.Shut, f.claimDelivery(t, w, "w1", four).Admission, "it has not agreed yet")
	require.NoError(t, f.store.RecordVerification(t.Context(), e.ID, callbacks.VerificationResult{OK: true, How: "cloudevents", Rate: 1, By: caller()}))
	require.Equal(t, callbacks.Admitted, f.claimDelivery(t, w, "w1", four).Admission)
	c := f.claimDelivery(t, f.owed(t), "w1", four)
	require.Equal(t, callbacks.Resting, c.Admission)
	require.InDelta(t, time.Minute, c.Wait, float64(30*time.Second), "one a minute, not a hundred a second")
}

func TestEndpointVerificationIsRetriedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	spec := callbacks.EndpointSpec{Caller: "payroll-bot", Origin: hooks}
	due := func() int {
		t.Helper()
		all, err := f.store.DueVerifications(t.Context(), 10)
		require.NoError(t, err)
		return len(all)
	}
	read := func() callbacks.Endpoint {
		t.Helper()
		e, err := f.store.Endpoint(t.Context(), spec.Caller, spec.Origin)
		require.NoError(t, err)
		return e
	}
	sync := func(specs ...callbacks.EndpointSpec) {
		t.Helper()
		require.NoError(t, f.store.SyncEndpoints(t.Context(), specs))
	}
	sync(spec)
	require.Zero(t, due(), "it is not known where to ask")
	want := func(address string) time.Time {
		t.Helper()
		wait, err := f.store.WantVerification(t.Context(), spec.Caller, spec.Origin, address)
		require.NoError(t, err)
		at := read().VerifyDueAt
		require.GreaterOrEqual(t, wait, at.Sub(f.now(t)))
		return at
	}
	want(hooks + "/first")
	want(hooks + "/second")
	require.Equal(t, 1, due())
	require.Equal(t, hooks+"/first", read().ProbeURL)
	no := callbacks.VerificationResult{Err: "no answer in time", By: caller()}
	for i, wait := range []time.Duration{time.Minute, 5 * time.Minute, 30 * time.Minute, 24 * time.Hour, 24 * time.Hour} {
		require.NoError(t, f.store.RecordVerification(t.Context(), read().ID, no))
		require.InDelta(t, wait, read().VerifyDueAt.Sub(f.now(t)), float64(30*time.Second), "after try %d", i+1)
	}
	require.Zero(t, due())
	again := want(hooks)
	require.LessOrEqual(t, again.Sub(f.now(t)), 10*time.Second, "a submit hurries it")
	require.Equal(t, again, want(hooks), "and many do not put it off")
	back(`UPDATE callback_endpoints SET verify_due_at = now() + interval '1 day', verify_asked_at = now() + interval '1 hour'`)
	require.Greater(t, want(hooks).Sub(f.now(t)), 50*time.Minute, "not within ten seconds after another time")
	back(`UPDATE callback_endpoints SET verify_due_at = now() + interval '1 day', verify_asked_at = now() - interval '11 seconds'`)
	require.False(t, want(hooks).After(f.now(t)), "at once")
	require.Equal(t, 1, due())
	sync() // it is taken out of the configuration
	back(`UPDATE callback_endpoints SET verify_due_at = verify_due_at - interval '2 days'`)
	require.Zero(t, due())
	sync(spec)
	require.Equal(t, 1, due(), "and comes back")
	require.NoError(t, f.store.RecordVerification(t.Context(), read().ID, callbacks.VerificationResult{OK: true, How: "challenge", By: caller()}))
	sync()
	sync(spec)
	require.Equal(t, callbacks.Verified, read().Verification, "it agreed once")
	wait, err := f.store.WantVerification(t.Context(), spec.Caller, spec.Origin, hooks)
	require.NoError(t, err)
	require.Zero(t, wait)
	require.True(t, read().VerifyDueAt.IsZero(), "it need not be asked any more")
	require.NoError(t, f.store.RecordVerification(t.Context(), read().ID, no))
	require.Equal(t, callbacks.Verified, read().Verification, "another day it may be out")
	events, err := dbtest.ServiceEvents(t.Context(), f.store, callbacks.EndpointStream(read().ID))
	require.NoError(t, err)
	require.Len(t, events, 7)
	require.Equal(t, callbacks.EndpointVerified, events[5].Type)
	require.Equal(t, caller(), events[5].Actor)
	require.JSONEq(t, `{"how": "challenge", "rate": 0}`, string(events[5].Data))
}

func TestAWaiverCountsAsLongAsItIsConfigured(t *testing.T) {
	t.Parallel()
	f := setup(t)
	spec := callbacks.EndpointSpec{Caller: "payroll-bot", Origin: hooks, ProbeURL: hooks + "/v"}
	for _, step := range []struct {
		waived bool
		want   callbacks.Verification
	}{{true, callbacks.Waived}, {true, callbacks.Waived}, {false, callbacks.Unverified}, {true, callbacks.Waived}} {
		spec.Waived = step.waived
		require.NoError(t, f.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{spec}))
		e, err := f.store.Endpoint(t.Context(), spec.Caller, spec.Origin)
		require.NoError(t, err)
		require.Equal(t, step.want, e.Verification)
		require.Equal(t, step.waived, e.VerifyDueAt.IsZero())
	}
}

func TestDeliveriesCanBeFiltered(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var all []callbacks.Delivery
	for range 3 {
		w := f.owed(t)
		d, err := dbtest.Delivery(t.Context(), f.store, w.TicketID, w.Seq)
		require.NoError(t, err)
		require.Equal(t, callbacks.EndpointID("payroll-bot", hooks), d.EndpointID)
		d.Payload = nil
		all = append([]callbacks.Delivery{d}, all...)
	}
	list := func(x callbacks.DeliveryFilter) []callbacks.Delivery {
		t.Helper()
		x.Limit = 10
		got, err := f.store.Deliveries(t.Context(), x)
		require.NoError(t, err)
		return got
	}
	require.Equal(t, all, list(callbacks.DeliveryFilter{}), "newest first")
	require.Equal(t, all, list(callbacks.DeliveryFilter{Caller: "payroll-bot", EndpointID: all[0].EndpointID, State: approvals.CallbackPending, Since: all[2].CreatedAt}))
	require.Equal(t, all[1:], list(callbacks.DeliveryFilter{After: all[0].MessageID}))
	require.Equal(t, all[1:], list(callbacks.DeliveryFilter{Until: all[0].CreatedAt}))
	require.Equal(t, all[1:2], list(callbacks.DeliveryFilter{TicketID: all[1].TicketID}))
	for _, none := range []callbacks.DeliveryFilter{{Caller: "another"}, {EndpointID: "end_"}, {State: approvals.CallbackDelivered}, {TicketID: "tkt_"}} {
		require.Empty(t, list(none))
	}
	stats, err := f.store.EndpointStats(t.Context(), all[0].EndpointID, all[2].CreatedAt)
	require.NoError(t, err)
	require.Equal(t, callbacks.EndpointStats{Pending: 3, Due: 3, OldestDue: all[2].CreatedAt}, stats)
}

func TestDeadLetterAlertsAreRateLimited(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	four := terms(4, health.Rate{})
	giveUp := func() string {
		t.Helper()
		c := f.claimDelivery(t, f.owed(t), "w1", four)
		require.Equal(t, callbacks.Admitted, c.Admission)
		got, err := f.store.RecordAttempt(t.Context(), callbacks.AttemptRecord{Delivery: c.Delivery, Limits: health.Limits{Breaker: health.Endpoints()}},
			func(x approvals.Ticket, _ callbacks.Delivery, now time.Time) (approvals.Transition, error) {
				return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: c.Seq, Number: 1, Error: "no answer in time"}, now)
			})
		require.NoError(t, err)
		require.True(t, got.Exhausted)
		return c.MessageID
	}
	id := callbacks.EndpointID("payroll-bot", hooks)
	untold := func() int {
		t.Helper()
		all, err := f.store.UntoldEndpoints(t.Context(), time.Hour, 10)
		require.NoError(t, err)
		return len(all)
	}
	events := func() []auditlog.AuditEvent {
		t.Helper()
		all, err := dbtest.ServiceEvents(t.Context(), f.store, callbacks.EndpointStream(id))
		require.NoError(t, err)
		return all
	}
	first := giveUp()
	giveUp()
	require.Equal(t, 1, untold())
	require.Len(t, events(), 1, "the first of those of which nobody was told")
	require.Equal(t, callbacks.EndpointDeadLetter, events()[0].Type)
	require.Contains(t, string(events()[0].Data), first)
	require.NoError(t, f.store.ToldOfEndpoint(t.Context(), id))
	require.Zero(t, untold())
	giveUp()
	require.Zero(t, untold(), "they were told a moment ago")
	require.Len(t, events(), 2)
	back(`UPDATE callback_endpoints SET alerted_at = now() - interval '61 minutes'`)
	require.Equal(t, 1, untold(), "it is not forgotten")
}

func TestADestroyedTicketKeepsNoOtherCallbackFromBeingRecovered(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var ids []string
	for range 2 {
		c := f.claimDelivery(t, f.owed(t), "w1", terms(4, health.Rate{}))
		f.advance(t, c.TicketID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: c.Seq, Number: 1, Error: "no answer in time"}, now)
		})
		ids = append(ids, c.TicketID)
	}
	f.advance(t, ids[1], verbs["Shred"].do) // the newer one, which comes first
	n, err := f.store.Recover(t.Context(), callbacks.EndpointID("payroll-bot", hooks), time.Time{}, time.Time{}, nil, caller())
	require.NoError(t, err)
	require.Equal(t, 1, n)
	x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: ids[0]})
	require.NoError(t, err)
	require.Equal(t, approvals.CallbackPending, x.CallbackState)
}

func TestEnablingAnEndpointMakesPendingCallbacksDue(t *testing.T) {
	t.Parallel()
	f := setup(t)
	w := f.owed(t)
	later := f.claimDelivery(t, f.owed(t), "w1", terms(4, health.Rate{}))
	f.advance(t, later.TicketID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: later.Seq, Number: 1, Error: "no answer in time", NextAt: now.Add(20 * time.Hour)}, now)
	})
	id := callbacks.EndpointID("payroll-bot", hooks)
	require.NoError(t, f.store.DisableEndpoint(t.Context(), id, caller(), "it is being moved"))
	f.outbox.Take()
	n, err := f.store.EnableEndpoint(t.Context(), id, caller())
	require.NoError(t, err)
	require.Equal(t, 2, n)
	require.ElementsMatch(t, []approvals.Effect{ // their order depends on how long the test took
		approvals.Deliver{TicketID: w.TicketID, Seq: w.Seq}, approvals.Deliver{TicketID: later.TicketID, Seq: later.Seq},
	}, f.outbox.Take())
	_, err = f.store.EnableEndpoint(t.Context(), id, caller())
	require.NoError(t, err)
	require.Len(t, f.outbox.Take(), 2, "an endpoint that is enabled already also catches up")
}

func TestDeliveryClaimSurvivesALostCommitResponse(t *testing.T) {
	t.Parallel()
	f := setup(t)
	w := f.owed(t)
	wire, through := between(t, f.url)
	f.store = dbtest.Store(t, dbtest.PoolOf(t, through), f.outbox)
	wire.armed.Store(true)
	c := f.claimDelivery(t, w, "w1", terms(4, health.Rate{}))
	<-wire.lost
	require.Equal(t, callbacks.Admitted, c.Admission, "nobody else could send it until the claim is over")
	_, err := f.record(t, c, true)
	require.NoError(t, err)
}
