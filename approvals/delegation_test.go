package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestDelegatesGrantLastsAsLongAsTheirApproval(t *testing.T) {
	t.Parallel()
	away := func(delegate string, until time.Duration) approvals.Directory {
		dir := office()
		dir.Away = map[string]approvals.Absence{"bo": {Until: after(until), Delegate: delegate}}
		return dir
	}
	s, plan := submission(), grantPlan("cus_1")
	s.Call.Key = approvals.NewKey([32]byte{7}, false)
	owner := must(t)(approvals.Submit(s, plan, away("gus", time.Hour), start))
	for _, name := range []string{"ana", "gus"} {
		d := approvals.Decision{Person: name, Verdict: approvals.Approve, Digest: owner.Digest, Grant: &halfHour}
		owner = must(t)(owner.Decide(person(name), d, away("gus", time.Hour), after(time.Minute)))
	}
	_, accepted, err := owner.UseGrant(similarCall(nil), after(2*time.Minute))
	require.NoError(t, err)
	use, now := accepted.Open(after(2*time.Minute)).Ticket, after(10*time.Minute)
	for name, c := range map[string]struct {
		dir   approvals.Directory
		holds bool
	}{
		"still the delegate":     {away("gus", time.Hour), true},
		"the absence ran out":    {away("gus", 5*time.Minute), true},
		"the absence is removed": {office(), true},
		"another delegate":       {away("fay", time.Hour), false},
		"no delegate":            {away("", time.Hour), false},
		"bo has left the team":   {withoutMember("bo"), false},
	} {
		require.Equal(t, c.holds, owner.ApprovalsHold(c.dir, plan, now), name)
		require.Equal(t, c.holds, use.ApprovalsHold(c.dir, plan, now), name)
		require.Equal(t, c.holds, owner.GrantOver(c.dir, plan, now) == nil, name)
		call := similarCall(func(_ *approvals.Submission, _ *approvals.Plan, dir *approvals.Directory) { *dir = c.dir })
		require.Equal(t, c.holds, owner.GrantCovers(call, now), name)
	}
}
