package approvals_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestThenKeepsBothTransitions(t *testing.T) {
	t.Parallel()
	first := approvals.Transition{Events: []approvals.Event{{Seq: 1}}, Effects: []approvals.Effect{approvals.Notify{}}, Result: answer(200).Result}
	next := approvals.Transition{Events: []approvals.Event{{Seq: 2}}, Effects: []approvals.Effect{approvals.Execute{}}}
	require.Equal(t, approvals.Transition{
		Events: []approvals.Event{{Seq: 1}, {Seq: 2}}, Effects: []approvals.Effect{approvals.Notify{}, approvals.Execute{}}, Result: first.Result,
	}, first.Then(next))
	next.Result = answer(500).Result
	require.Same(t, next.Result, first.Then(next).Result)
}

func TestRuleIsTheActorOfItsDecision(t *testing.T) {
	t.Parallel()
	for _, action := range []approvals.Action{approvals.ActionAllow, approvals.ActionDeny} {
		plan := planOf()
		plan.Action = action
		tr, err := approvals.Submit(submission(), plan, office(), start)
		require.NoError(t, err)
		require.Equal(t, approvals.Actor{Kind: approvals.ActorPolicy, Name: plan.Rule}, tr.Events[1].Actor)
	}
}

func TestACancelledTicketSaysTheReasonIfThereIsOne(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{"": "withdrawn by the caller", "typo": "withdrawn by the caller: typo"} {
		require.Equal(t, want, must(t)(approved(t, nil).Cancel(client(), reason, start)).Problem.Detail)
	}
}

func TestDenialNamesTheCountedDeniers(t *testing.T) {
	t.Parallel()
	s := stage("peer", set(1, "team"))
	s.Denials = 2
	tk := submit(t, planOf(s, stage("last", set(1, "fay"))), office())
	for _, d := range []approvals.Decision{{Person: "dee"}, {Person: "gus", For: "dee"}, {Person: "eve", Stage: 1}, {Person: "ana"}} {
		d.Verdict = approvals.Deny
		tk.Decisions = append(tk.Decisions, d)
	}
	require.Equal(t, "denied by ana, bo", must(t)(vote(tk, "bo", approvals.Deny, office(), start)).Problem.Detail)
}

func TestTicketWithoutAStageHasNoApprovers(t *testing.T) {
	t.Parallel()
	tk := submit(t, signedPlan(), office())
	for _, stage := range []int{-1, 1} {
		tk.Decisions, tk.Tiers = []approvals.Decision{{Person: "ana", Verdict: approvals.Approve, Stage: stage}}, nil
		require.Equal(t, []string{"ana", "bo", "chen"}, tk.WaitingFor(office()), "a vote in no stage uses up nobody")
	}
	tk.Stage = 1
	require.Empty(t, tk.WaitingFor(office()))
	require.Empty(t, tk.Eligible(office()))
	_, err := tk.View(person("bo"), approvals.Viewing{Person: "bo", Digest: tk.Digest}, office(), start)
	require.EqualError(t, err, "not_approver: this request has no approvers")
}
