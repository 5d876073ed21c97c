package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// afterRevocation is the office once the passkey of signed has been revoked.
func afterRevocation() approvals.Directory {
	dir := office()
	dir.RevokedPasskeys = map[string]bool{"\x01": true}
	return dir
}

func TestRevokedPasskeyWithdrawsItsApproval(t *testing.T) {
	t.Parallel()
	onlyAna := planOf(stage("one", set(1, "ana")))
	bypassable := planOf(stage("one", set(1, "team")))
	bypassable.BreakGlass = &approvals.BreakGlass{From: []string{"oncall"}}
	for name, c := range map[string]struct {
		plan    approvals.Plan
		person  string
		verdict approvals.Verdict
		stalls  bool
	}{
		"required":         {signedPlan(), "ana", approvals.Approve, false},
		"the only one":     {onlyAna, "ana", approvals.Approve, true},
		"of a break glass": {bypassable, "fay", approvals.GlassBroken, false},
	} {
		tk := submit(t, c.plan, office())
		d := signed(t, approvals.Decision{Person: c.person, Verdict: c.verdict, Digest: tk.Digest, Comment: "fine"}, passkey)
		tk = must(t)(tk.Decide(person(c.person), d, office(), start))
		must(t)(tk.Claim(worker, office(), now(c.plan), start))

		tr, err := tk.Claim(worker, afterRevocation(), now(c.plan), start)
		requireCode(t, approvals.CodeConflict, err)
		require.Equal(t, approvals.Pending, tr.Ticket.State, name)
		require.Equal(t, c.stalls, tr.Ticket.Stalled != nil, name)
	}
}

func TestRevokedPasskeyEndsItsGrant(t *testing.T) {
	t.Parallel()
	owner := must(t)(voteWith(offering(t), "ana", &halfHour))
	d := signed(t, approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: owner.Digest, Grant: &halfHour}, passkey)
	owner = must(t)(owner.Decide(person("bo"), d, office(), after(time.Minute)))
	at, today := after(2*time.Minute), grantPlan("cus_1")
	require.Nil(t, owner.GrantOver(office(), today, at))
	_, covered, err := owner.UseGrant(similarCall(nil), at)
	require.NoError(t, err)

	end := owner.GrantOver(afterRevocation(), today, at)
	require.NotNil(t, end)
	require.Equal(t, approvals.GrantInvalid, end.State)
	later := similarCall(func(_ *approvals.Submission, _ *approvals.Plan, dir *approvals.Directory) { *dir = afterRevocation() })
	require.False(t, owner.GrantCovers(later, at))
	tr, err := covered.Open(at).Ticket.Claim(worker, afterRevocation(), today, at)
	requireCode(t, approvals.CodeConflict, err)
	require.Equal(t, approvals.Pending, tr.Ticket.State, "a call that it had covered asks again")
}
