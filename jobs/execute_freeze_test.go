package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/test/jobstest"
)

// Every ticket is submitted before the freeze begins, so only the time of sending can stop it.
func TestE2EFreezeHoldsWhenACallIsSent(t *testing.T) {
	t.Parallel()
	begins := jobstest.WallClock().Add(10 * time.Minute)
	w := setupWithClock(t, func(s *jobstest.Shape) {
		s.More = "grants: {max_duration: 1h, max_calls: 5}\n    break_glass: {from: [fay]}"
		s.Swap = []string{"\nrules:", `
runs: [{name: deploy, callers: [` + jobstest.CallerName + `], covers: [ask], stages: [{name: security, need: [{from: [security], approvals: 1}]}]}]
rules:
  - {name: freeze, match: {when: 'now >= timestamp("` + begins.UTC().Format(time.RFC3339) + `")'}, action: deny, reason: not until January}`}
	})
	scheduled := w.Request(jobstest.Call{})
	scheduled.Submission.NotBefore = begins.Add(-time.Minute)
	tickets := map[string]approvals.Ticket{
		"approved":    w.approved(jobstest.Call{}),
		"allowed":     w.Submit(jobstest.Call{Method: http.MethodGet}),
		"scheduled":   w.Decide(w.open(scheduled).ID, "ana", approvals.Approve),
		"break glass": w.Decide(w.Submit(jobstest.Call{}).ID, "fay", approvals.GlassBroken),
	}
	grant := w.Advance(w.Submit(jobstest.Call{}).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack"}, d, w.Config.Load().Directory(), now)
	})
	tickets["under a grant"] = w.Submit(jobstest.Call{})
	run := w.startedRun()
	tickets["under a run"] = w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		*p = w.Config.Load().InRun(*p, jobstest.CallerName, approvals.RunRef{ID: run.ID, Name: "deploy"})
	}})
	require.Equal(t, grant.ID, tickets["under a grant"].Grant.ID)
	require.Equal(t, run.ID, tickets["under a run"].Grant.ID)

	w.SkipTo(begins)
	require.NoError(t, w.Store.RunHeartbeat(t.Context(), run.ID))
	w.Run()
	for name, ticket := range tickets {
		x := w.AwaitTold(ticket.ID, approvals.Failed, approvals.CallbackDelivered)
		require.Equal(t, approvals.Problem{
			Code: "policy_tightened", Detail: `the current policy denies this call by rule "freeze": not until January; nothing was sent`,
			Facts: outcome.Facts{Cause: outcome.PolicyTightened},
		}, *x.Problem, name)
		w.RequireWhole(ticket.ID)
	}
	require.Empty(t, w.Upstream.Requests())
	require.Nil(t, w.Ticket(grant.ID).Grant.Ended, "the grant outlasts the freeze")
}

func (w *world) open(r tickets.SubmitRequest) approvals.Ticket {
	w.TB.Helper()
	res, err := w.Store.Submit(w.TB.Context(), r)
	require.NoError(w.TB, err)
	return res.Ticket
}

// startedRun starts the run "deploy", which ana has approved.
func (w *world) startedRun() approvals.Ticket {
	w.TB.Helper()
	config, r := w.Config.Load(), w.Request(jobstest.Call{Quiet: true})
	r.Submission.Call, r.Plan = approvals.RunRequest{}.Call("deploy"), config.PlanRun(jobstest.CallerName, "", "deploy", jobstest.WallClock())
	return w.Advance(w.Decide(w.open(r).ID, "ana", approvals.Approve).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		caller := approvals.Actor{Kind: approvals.ActorCaller, Name: jobstest.CallerName, Via: "api"}
		return x.StartRun(caller, approvals.RunStart{Nonce: "once"}, config.Directory(), config.Today(x), now)
	})
}

// Every ticket is submitted before the freeze begins, and needs the freeze's approver all the same.
func TestE2EFreezeWithContinueAddsItsStagesWhenACallIsDue(t *testing.T) {
	t.Parallel()
	begins := jobstest.WallClock().Add(10 * time.Minute)
	w := setupWithClock(t, func(s *jobstest.Shape) {
		s.More = "grants: {max_duration: 1h, max_calls: 5}\n    break_glass: {from: [fay]}"
		s.Swap = []string{"\nrules:", `
runs: [{name: deploy, callers: [` + jobstest.CallerName + `], covers: [ask], stages: [{name: security, need: [{from: [security], approvals: 1}]}]}]
rules:
  - name: freeze
    match: {when: 'now >= timestamp("` + begins.UTC().Format(time.RFC3339) + `")'}
    continue: true
    reason: the books are closed
    expires_in: 1m
    stages: [{name: duty, need: [{from: [ana, gil], approvals: 1}]}]`}
	})
	approved, allowed := w.approved(jobstest.Call{}), w.Submit(jobstest.Call{Method: http.MethodGet})
	bypassed := w.Decide(w.Submit(jobstest.Call{}).ID, "fay", approvals.GlassBroken)
	grant := w.Advance(w.Submit(jobstest.Call{}).ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack"}, d, w.Config.Load().Directory(), now)
	})
	underGrant := w.Submit(jobstest.Call{})
	run := w.startedRun()
	underRun := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		*p = w.Config.Load().InRun(*p, jobstest.CallerName, approvals.RunRef{ID: run.ID, Name: "deploy"})
	}})
	w.SkipTo(begins)
	require.NoError(t, w.Store.RunHeartbeat(t.Context(), run.ID))
	w.Run()
	awaitStage := func(id, name string) (x approvals.Ticket) {
		dbtest.Eventually(t, id+" waits for "+name, func() bool {
			x = w.Ticket(id)
			require.False(t, x.State.Final(), "%+v", x.Problem)
			return x.State == approvals.Pending && x.Plan.Stages[x.Stage].Name == name
		})
		return x
	}
	for _, own := range []approvals.Ticket{bypassed, underGrant} { // no one has met their own stage
		awaitStage(own.ID, "security")
		w.Decide(own.ID, "ana", approvals.Approve)
	}
	for _, ticket := range []approvals.Ticket{approved, grant, bypassed, underGrant} {
		x := awaitStage(ticket.ID, "freeze: duty")
		require.Equal(t, []string{"gil"}, x.WaitingFor(w.Config.Load().Directory()), "ana has used her vote")
		require.Equal(t, `Rule "freeze" was added: the books are closed.`, x.Plan.Reason)
	}
	awaitStage(allowed.ID, "duty")
	require.Equal(t, `the call now needs more approvals. Rule "freeze" was added: the books are closed; nothing was sent`,
		w.AwaitTold(underRun.ID, approvals.Failed, approvals.CallbackDelivered).Problem.Detail, "a run's call never reopens")
	require.Empty(t, w.Upstream.Requests())
	for _, ticket := range []approvals.Ticket{approved, grant, bypassed, underGrant, allowed} {
		w.Decide(ticket.ID, "gil", approvals.Approve)
		w.AwaitTold(ticket.ID, approvals.Succeeded, approvals.CallbackDelivered)
		w.RequireWhole(ticket.ID)
	}
	require.Len(t, w.Upstream.Requests(), 5)
	require.Nil(t, w.Ticket(grant.ID).Grant.Ended, "the grant outlasts the freeze")
}
