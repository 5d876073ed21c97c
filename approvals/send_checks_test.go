package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestTamperedTicketFailsBeforeOtherChecks(t *testing.T) {
	t.Parallel()
	tk := approved(t, nil)
	tk = must(t)(tk.Claim(worker, office(), tk.Plan, after(time.Minute)))
	tr, err := tk.BeginExecution(1, worker, "", emptyOffice(), tk.Plan, after(time.Minute))
	require.EqualError(t, err, "digest_mismatch: the stored ticket was changed outside Countersign")
	require.Equal(t, []approvals.EventType{approvals.EventFailed}, types(tr.Events))
	require.Equal(t, "binding_violation", tr.Ticket.Problem.Code)
}

func TestOnHoldAppliesOnlyToApprovedTickets(t *testing.T) {
	t.Parallel()
	for _, h := range approvals.Holds {
		require.Contains(t, h.Why(), "an operator")
		for _, s := range approvals.States() {
			require.Equal(t, s == approvals.Approved, approvals.Ticket{State: s}.OnHold(h) == h, s)
		}
	}
	require.Empty(t, approvals.HoldNone.Why())
}

func TestRuleSuccessOverridesUpstreamSuccess(t *testing.T) {
	t.Parallel()
	other := []approvals.StatusRange{{From: 200, To: 299}}
	own := approvals.Plan{Success: []approvals.StatusRange{{From: 404, To: 404}}}
	for status, want := range map[int]bool{199: false, 200: true, 299: true, 300: false, 404: false} {
		require.Equal(t, want, approvals.Plan{}.Succeeded(status, other), status)
		require.Equal(t, status == 404, own.Succeeded(status, other), status)
	}
}

func TestMayHaveBeenMadeNeedsAnOpenTicketOlderThanTheRestore(t *testing.T) {
	t.Parallel()
	tk := submit(t, twoStages(), office())
	require.True(t, tk.MayHaveBeenMade(after(time.Second)))
	require.False(t, tk.MayHaveBeenMade(start))
	require.False(t, succeeded(t).MayHaveBeenMade(after(time.Second)))
}

func TestResponseAfterARestoreTakesOverAnotherClaim(t *testing.T) {
	t.Parallel()
	tk := approved(t, nil)
	tk = must(t)(tk.Claim("worker-0", office(), tk.Plan, after(time.Minute)))
	tr, err := tk.FinishUntraced(worker, answer(200), after(time.Minute))
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventClaimReleased, approvals.EventClaimed, approvals.EventExecuting, approvals.EventSucceeded}, types(tr.Events))
	require.EqualValues(t, 2, tr.Ticket.Epoch)
}

func TestAStricterPolicyNarrowsWhoBreaksTheGlass(t *testing.T) {
	t.Parallel()
	glass := func(a approvals.Assurance, from ...string) *approvals.BreakGlass {
		return &approvals.BreakGlass{From: from, Assurance: a}
	}
	const key = approvals.AssurancePasskey
	for name, c := range map[string]struct{ then, today, want *approvals.BreakGlass }{
		"those of both":      {glass("", "fay", "gus"), glass("", "gus", "eve"), glass("", "gus")},
		"nobody of both":     {glass("", "fay"), glass("", "gus"), nil},
		"nobody then":        {nil, glass("", "gus"), nil},
		"nobody today":       {glass("", "gus"), nil, nil},
		"a signature then":   {glass(key, "gus"), glass("", "gus"), glass(key, "gus")},
		"a signature by now": {glass("", "gus"), glass(key, "gus"), glass(key, "gus")},
	} {
		today := now(planOf(stage("security", set(1, "security"))))
		today.BreakGlass = c.today
		tr, err := approved(t, func(p *approvals.Plan) { p.BreakGlass = c.then }).Claim(worker, office(), today, after(time.Minute))
		requireCode(t, approvals.CodeStalePolicy, err)
		require.Equal(t, c.want, tr.Ticket.Plan.BreakGlass, name)
	}
}

// Only the tier made this person an approver, so the approval counts only while the stage is unchanged.
func TestApprovalAfterEscalationNeedsAnUnchangedStage(t *testing.T) {
	t.Parallel()
	base := func() approvals.Plan {
		s := stage("peer", set(1, "team"))
		s.Escalate = []approvals.Tier{{After: time.Hour, To: []string{"fay"}, Mode: approvals.ModeAdd}}
		return planOf(s)
	}
	at := after(time.Hour)
	tk := must(t)(submit(t, base(), office()).Escalate(0, 1, office(), at))
	tk = must(t)(vote(tk, "fay", approvals.Approve, office(), at))
	must(t)(tk.Claim(worker, office(), now(base()), at))
	for name, edit := range map[string]func(*approvals.Stage){
		"approvals":  func(s *approvals.Stage) { s.Need[0].Approvals++ },
		"approvers":  func(s *approvals.Stage) { s.Need[0].From = []string{"eve"} },
		"denials":    func(s *approvals.Stage) { s.Denials++ },
		"comment":    func(s *approvals.Stage) { s.Comment = approvals.CommentBoth },
		"assurance":  func(s *approvals.Stage) { s.Assurance = approvals.AssurancePasskey },
		"tier time":  func(s *approvals.Stage) { s.Escalate[0].After++ },
		"tier mode":  func(s *approvals.Stage) { s.Escalate[0].Mode = approvals.ModeReplace },
		"tier hours": func(s *approvals.Stage) { s.Escalate[0].OffHours = true },
		"tier names": func(s *approvals.Stage) { s.Escalate[0].To = []string{"gus"} },
		"tier sets":  func(s *approvals.Stage) { s.Escalate[0].Need = s.Need },
	} {
		today := now(base())
		edit(&today.Stages[0])
		_, err := tk.Claim(worker, office(), today, at)
		require.Equal(t, approvals.CodeStalePolicy, approvals.ErrorCode(err), name)
	}
}

func TestReopenedTicketNamesTheLostApproval(t *testing.T) {
	t.Parallel()
	dir, second := office(), stage("second", set(2, "team"))
	second.Denials = 2
	tk := must(t)(vote(submit(t, planOf(stage("first", set(1, "fay")), second), dir), "fay", approvals.Approve, dir, start))
	tk = must(t)(vote(tk, "chen", approvals.Deny, dir, start))
	tk = must(t)(vote(tk, "ana", approvals.Approve, dir, start))
	tk = must(t)(vote(tk, "bo", approvals.Approve, dir, start))
	dir.Inactive = map[string]string{"bo": "left"}
	tr, err := tk.Claim(worker, dir, tk.Plan, start)
	require.EqualError(t, err, "conflict: stage 2 is no longer met")
	require.Equal(t, "an approval is no longer valid (from bo)", tr.Events[1].Data.Reason)

	tk = must(t)(executing(t, idempotent).Abandon(1, after(3*time.Minute)))
	_, err = tk.Claim(worker, emptyOffice(), tk.Plan, after(3*time.Minute))
	require.EqualError(t, err, "conflict: stage 1 is no longer met")
}

func TestAllowedCallIsBoundToItsDigest(t *testing.T) {
	t.Parallel()
	plan := planOf()
	plan.Action = approvals.ActionAllow
	tk := must(t)(submit(t, plan, office()).Claim(worker, office(), plan, start))
	tr, err := tk.BeginExecution(1, worker, "another", office(), plan, start)
	requireCode(t, approvals.CodeDigestMismatch, err)
	require.Equal(t, approvals.Failed, tr.Ticket.State)
}

func TestVotesMeetAnotherPolicyOncePerPersonAndOncePerPlace(t *testing.T) {
	t.Parallel()
	type votes = []approvals.Decision
	for name, c := range map[string]struct {
		votes  votes
		enough bool
	}{
		"two people":               {votes{{Person: "bo"}, {Person: "chen"}}, true},
		"one and a delegate":       {votes{{Person: "bo"}, {Person: "gus", For: "chen"}}, true},
		"one twice":                {votes{{Person: "bo"}, {Person: "bo"}}, false},
		"one and their delegate":   {votes{{Person: "bo"}, {Person: "gus", For: "bo"}}, false},
		"a delegate and theirs":    {votes{{Person: "gus", For: "bo"}, {Person: "bo"}}, false},
		"one delegate for two":     {votes{{Person: "gus", For: "bo"}, {Person: "gus", For: "chen"}}, false},
		"an owner as a delegate":   {votes{{Person: "bo"}, {Person: "dee", For: "chen"}}, false},
		"the delegate of an owner": {votes{{Person: "bo"}, {Person: "gus", For: "dee"}}, false},
	} {
		tk := approved(t, nil)
		for _, d := range c.votes {
			d.Verdict = approvals.Approve
			tk.Decisions = append(tk.Decisions, d)
		}
		_, err := tk.Claim(worker, office(), now(planOf(stage("more", set(3, "team")))), after(time.Minute))
		require.Equal(t, c.enough, err == nil, "%s: %v", name, err)
	}
}

func TestShorterDeadlinesOfTheCurrentPolicyApply(t *testing.T) {
	t.Parallel()
	for times, want := range map[[2]time.Duration]approvals.Code{
		{0, 0}: "", {time.Minute, time.Minute + 1}: "", {time.Minute - 1, 0}: approvals.CodeExpired, {0, time.Minute}: approvals.CodeExpired,
	} {
		tk := approved(t, nil)
		today := now(tk.Plan)
		today.ExpiresIn, today.ExecuteWithin = times[0], times[1]
		_, err := tk.Claim(worker, office(), today, after(2*time.Minute))
		require.Equal(t, want, approvals.ErrorCode(err), times)
	}
}

func TestAmendmentCombinesBothPolicies(t *testing.T) {
	t.Parallel()
	tk := approved(t, func(p *approvals.Plan) { p.Distinct, p.Redact = approvals.DistinctStage, []string{"a", "b"} })
	today := now(planOf(stage("one", set(1, "fay")), stage("two", set(1, "fay"))))
	today.Distinct, today.Redact = approvals.DistinctStage, []string{"b", "c"}
	tr, _ := tk.Claim(worker, office(), today, after(time.Minute))
	require.Equal(t, approvals.Pending, tr.Ticket.State)
	require.Equal(t, []string{"a", "b", "c"}, tr.Ticket.Plan.Redact)
	const why = `the policy has changed: rule "delete-customer" now requires more than was approved`
	require.Equal(t, why, tr.Events[0].Data.Reason)

	today.Distinct = approvals.DistinctTicket
	tr, _ = tk.Claim(worker, office(), today, after(time.Minute))
	require.Equal(t, why+", and there are too few approvers or the request was reopened too often; nothing was sent", tr.Ticket.Problem.Detail)
}

func TestTicketIsBoundToItsCallbackURL(t *testing.T) {
	t.Parallel()
	tk := approved(t, nil)
	tk.Callback = &approvals.Callback{URL: "https://elsewhere.example"}
	require.NotEqual(t, tk.Digest, tk.Binding(upstream).Digest())
}

func TestUnrecognisedOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	tr, err := executing(t, idempotent).FinishExecution(1, worker, outcome("odd"), after(3*time.Minute))
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventClaimReleased}, types(tr.Events))
}

func TestMetStagesStayValidUnderAnUnchangedPolicy(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("one", set(1, "ana")), stage("two", set(1, "ana")))
	plan.Distinct = approvals.DistinctStage
	tk := submit(t, plan, office())
	for range plan.Stages {
		tk = must(t)(vote(tk, "ana", approvals.Approve, office(), start))
	}
	must(t)(tk.Claim(worker, office(), now(plan), start))
}
