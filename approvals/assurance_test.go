package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// signedPlan requires a passkey signature with each approval.
func signedPlan() approvals.Plan {
	p := planOf(stage("one", set(1, "team")))
	p.Stages[0].Assurance = approvals.AssurancePasskey
	return p
}

func TestPasskeyIsRequiredToApproveButNotToDeny(t *testing.T) {
	t.Parallel()
	dir := office()
	tk := submit(t, signedPlan(), dir)
	tr, err := vote(tk, "ana", approvals.Approve, dir, after(time.Minute))
	requireCode(t, approvals.CodeAssuranceRequired, err)
	require.True(t, tr.Empty(), "they are told where to go, which is no refusal to record")
	require.Contains(t, tk.WaitingFor(dir.At(after(time.Minute))), "ana", "they are still asked")

	d := approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: tk.Digest, Assertion: &approvals.Assertion{Signature: []byte("x")}}
	tr, err = tk.Decide(person("ana"), d, dir, after(time.Minute))
	requireCode(t, approvals.CodeDigestMismatch, err)
	require.Equal(t, approvals.EventRefused, tr.Events[0].Type, "a signature that is wrong is on record")

	tk = must(t)(vote(tk, "ana", approvals.Deny, dir, after(time.Minute)))
	require.Equal(t, approvals.Denied, tk.State)
}

func TestEarlierApprovalFailsANewPasskeyRequirement(t *testing.T) {
	t.Parallel()
	dir := office()
	tk := must(t)(vote(submit(t, planOf(stage("one", set(1, "team"))), dir), "ana", approvals.Approve, dir, after(time.Minute)))
	require.Equal(t, approvals.Approved, tk.State)
	tr, err := tk.Claim(worker, dir, now(signedPlan()), after(2*time.Minute))
	requireCode(t, approvals.CodeStalePolicy, err)
	require.NotEqual(t, approvals.Executing, tr.Ticket.State)
}
