package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
)

// Every ticket is submitted before the freeze begins, so only the time of sending can stop it.
func TestE2EFreezeHoldsWhenACallIsSent(t *testing.T) {
	t.Parallel()
	begins := wallClock().Add(10 * time.Minute)
	w := setupWithClock(t, func(s *shape) {
		s.more = "grants: {max_duration: 1h, max_calls: 5}\n    break_glass: {from: [fay]}"
		s.swap = []string{"\nrules:", `
runs: [{name: deploy, callers: [` + callerName + `], covers: [ask], stages: [{name: security, need: [{from: [security], approvals: 1}]}]}]
rules:
  - {name: freeze, match: {when: 'now >= timestamp("` + begins.UTC().Format(time.RFC3339) + `")'}, action: deny, reason: not until January}`}
	})
	scheduled := w.request(call{})
	scheduled.Submission.NotBefore = begins.Add(-time.Minute)
	tickets := map[string]approvals.Ticket{
		"approved":    w.approved(call{}),
		"allowed":     w.submit(call{method: http.MethodGet}),
		"scheduled":   w.decide(w.open(scheduled).ID, "ana", approvals.Approve),
		"break glass": w.decide(w.submit(call{}).ID, "fay", approvals.GlassBroken),
	}
	grant := w.advance(w.submit(call{}).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack"}, d, w.config.Load().Directory(), now)
	})
	tickets["under a grant"] = w.submit(call{})
	run := w.startedRun()
	tickets["under a run"] = w.submit(call{plan: func(p *approvals.Plan) {
		*p = w.config.Load().InRun(*p, callerName, approvals.RunRef{ID: run.ID, Name: "deploy"})
	}})
	require.Equal(t, grant.ID, tickets["under a grant"].Grant.ID)
	require.Equal(t, run.ID, tickets["under a run"].Grant.ID)

	w.skipTo(begins)
	require.NoError(t, w.store.RunHeartbeat(t.Context(), run.ID))
	w.run()
	for name, ticket := range tickets {
		x := w.awaitTold(ticket.ID, approvals.Failed, approvals.CallbackDelivered)
		require.Equal(t, approvals.Problem{
			Code: "policy_tightened", Detail: `the current policy denies this call by rule "freeze": not until January; nothing was sent`,
		}, *x.Problem, name)
		w.requireWhole(ticket.ID)
	}
	require.Empty(t, w.upstream.requests())
	require.Nil(t, w.ticket(grant.ID).Grant.Ended, "the grant outlasts the freeze")
}

func (w *world) open(r db.SubmitRequest) approvals.Ticket {
	w.tb.Helper()
	res, err := w.store.Submit(w.tb.Context(), r)
	require.NoError(w.tb, err)
	return res.Ticket
}

// startedRun starts the run "deploy", which ana has approved.
func (w *world) startedRun() approvals.Ticket {
	w.tb.Helper()
	config, r := w.config.Load(), w.request(call{quiet: true})
	r.Submission.Call, r.Plan = approvals.RunRequest{}.Call("deploy"), config.PlanRun(callerName, "", "deploy", wallClock())
	return w.advance(w.decide(w.open(r).ID, "ana", approvals.Approve).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		caller := approvals.Actor{Kind: approvals.ActorCaller, Name: callerName, Via: "api"}
		return x.StartRun(caller, approvals.RunStart{Nonce: "once"}, config.Directory(), config.Today(x), now)
	})
}

// Every ticket is submitted before the freeze begins, and needs the freeze's approver all the same.
func TestE2EFreezeWithContinueAddsItsStagesWhenACallIsDue(t *testing.T) {
	t.Parallel()
	begins := wallClock().Add(10 * time.Minute)
	w := setupWithClock(t, func(s *shape) {
		s.more = "grants: {max_duration: 1h, max_calls: 5}\n    break_glass: {from: [fay]}"
		s.swap = []string{"\nrules:", `
runs: [{name: deploy, callers: [` + callerName + `], covers: [ask], stages: [{name: security, need: [{from: [security], approvals: 1}]}]}]
rules:
  - name: freeze
    match: {when: 'now >= timestamp("` + begins.UTC().Format(time.RFC3339) + `")'}
    continue: true
    reason: the books are closed
    expires_in: 1m
    stages: [{name: duty, need: [{from: [ana, gil], approvals: 1}]}]`}
	})
	approved, allowed := w.approved(call{}), w.submit(call{method: http.MethodGet})
	bypassed := w.decide(w.submit(call{}).ID, "fay", approvals.GlassBroken)
	grant := w.advance(w.submit(call{}).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack"}, d, w.config.Load().Directory(), now)
	})
	underGrant := w.submit(call{})
	run := w.startedRun()
	underRun := w.submit(call{plan: func(p *approvals.Plan) {
		*p = w.config.Load().InRun(*p, callerName, approvals.RunRef{ID: run.ID, Name: "deploy"})
	}})
	w.skipTo(begins)
	require.NoError(t, w.store.RunHeartbeat(t.Context(), run.ID))
	w.run()
	awaitStage := func(id, name string) (x approvals.Ticket) {
		dbtest.Eventually(t, id+" waits for "+name, func() bool {
			x = w.ticket(id)
			require.False(t, x.State.Final(), "%+v", x.Problem)
			return x.State == approvals.Pending && x.Plan.Stages[x.Stage].Name == name
		})
		return x
	}
	for _, own := range []approvals.Ticket{bypassed, underGrant} { // no one has met their own stage
		awaitStage(own.ID, "security")
		w.decide(own.ID, "ana", approvals.Approve)
	}
	for _, ticket := range []approvals.Ticket{approved, grant, bypassed, underGrant} {
		x := awaitStage(ticket.ID, "freeze: duty")
		require.Equal(t, []string{"gil"}, x.WaitingFor(w.config.Load().Directory()), "ana has used her vote")
		require.Equal(t, `Rule "freeze" was added: the books are closed.`, x.Plan.Reason)
	}
	awaitStage(allowed.ID, "duty")
	require.Equal(t, `the call now needs more approvals. Rule "freeze" was added: the books are closed; nothing was sent`,
		w.awaitTold(underRun.ID, approvals.Failed, approvals.CallbackDelivered).Problem.Detail, "a run's call never reopens")
	require.Empty(t, w.upstream.requests())
	for _, ticket := range []approvals.Ticket{approved, grant, bypassed, underGrant, allowed} {
		w.decide(ticket.ID, "gil", approvals.Approve)
		w.awaitTold(ticket.ID, approvals.Succeeded, approvals.CallbackDelivered)
		w.requireWhole(ticket.ID)
	}
	require.Len(t, w.upstream.requests(), 5)
	require.Nil(t, w.ticket(grant.ID).Grant.Ended, "the grant outlasts the freeze")
}
