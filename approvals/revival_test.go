package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// withoutPeople returns the office while some people are inactive.
func withoutPeople(names ...string) approvals.Directory {
	dir := office()
	dir.Inactive = map[string]string{}
	for _, name := range names {
		dir.Inactive[name] = "deactivated"
	}
	return dir
}

func TestApprovalThatReturnsLateSendsNothing(t *testing.T) {
	t.Parallel()
	// A step is an approval, or else a reassessment, while some people are gone.
	type step struct {
		second   int
		approver string
		gone     []string
	}
	bo, eve, both := []string{"bo"}, []string{"eve"}, []string{"bo", "eve"}
	for name, test := range map[string]struct {
		steps []step
		want  approvals.State
	}{
		"within a minute":                  {[]step{{100, "eve", bo}, {160, "", nil}}, approvals.Approved},
		"after a minute":                   {[]step{{100, "eve", bo}, {161, "", nil}}, approvals.Cancelled},
		"soon after the last approval":     {[]step{{1, "", bo}, {100, "eve", bo}, {101, "", nil}}, approvals.Cancelled},
		"before a further approval":        {[]step{{1, "", bo}, {100, "", nil}, {200, "eve", nil}}, approvals.Approved},
		"with a further approval":          {[]step{{1, "", bo}, {200, "eve", nil}}, approvals.Approved},
		"short lapses that overlap":        {[]step{{1, "eve", bo}, {50, "", eve}, {100, "", nil}}, approvals.Cancelled},
		"approved, and a short lapse":      {[]step{{1, "eve", nil}, {200, "", both}, {210, "", eve}, {220, "", nil}}, approvals.Approved},
		"approved, and a long lapse":       {[]step{{1, "eve", nil}, {2, "", bo}, {100, "", nil}}, approvals.Cancelled},
		"approved, a long and a new lapse": {[]step{{1, "eve", nil}, {2, "", bo}, {100, "", eve}}, approvals.Cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tk := submit(t, planOf(stage("peer", set(1, "team")), stage("security", set(1, "security"))), office())
			tk = must(t)(vote(tk, "bo", approvals.Approve, office(), start))
			for _, s := range test.steps {
				dir, now := withoutPeople(s.gone...), after(time.Duration(s.second)*time.Second)
				if s.approver == "" {
					tk = must(t)(tk.Reassess(dir, now))
				} else {
					tk = must(t)(vote(tk, s.approver, approvals.Approve, dir, now))
				}
			}
			require.Equal(t, test.want, tk.State)
			if tk.Done() {
				require.Equal(t, "approval_withdrawn", tk.Problem.Code)
				require.Contains(t, tk.Problem.Detail, "nothing was sent; ask again")
			}
		})
	}
}

func TestLateReturnFailsATicketThatCouldNotReopen(t *testing.T) {
	t.Parallel()
	plan := planOf(stage("peer", set(1, "team")), stage("security", set(1, "security")))
	plan.OnStale = approvals.StaleEnd
	tk := must(t)(vote(submit(t, plan, office()), "bo", approvals.Approve, office(), start))
	tk = must(t)(vote(tk, "eve", approvals.Approve, withoutPeople("bo"), start))
	tr, err := tk.Claim(worker, office(), tk.Plan, after(2*time.Minute))
	require.Error(t, err)
	require.Equal(t, approvals.Failed, tr.Ticket.State)
}

func TestLapseInAnEarlierStageStallsAtOnce(t *testing.T) {
	t.Parallel()
	tk := submit(t, planOf(stage("peer", set(1, "bo")), stage("security", set(1, "security"))), office())
	tk = must(t)(vote(tk, "bo", approvals.Approve, office(), start))
	tk = must(t)(tk.Reassess(withoutPeople("bo"), start))
	require.NotNil(t, tk.Stalled)
	require.Nil(t, must(t)(tk.Reassess(office(), after(time.Second))).Stalled)
}
