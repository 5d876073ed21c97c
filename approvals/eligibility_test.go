package approvals_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// After each step of a random history, everyone whom WaitingFor names can approve, and no one else can.
func TestE2EWaitingForNamesExactlyThoseWhoCanApprove(t *testing.T) {
	t.Parallel()
	for seed := range uint64(150) {
		require.NotPanics(t, func() {
			l := &history{chooser: dice{rand.New(rand.NewPCG(seed, 2))}, quick: true} //nolint:gosec // not used for secrets
			if !l.open(true) {
				return
			}
			for i := 0; i < 30 && l.ticket.State.Open(); i++ {
				l.checkPeople()
				l.step()
			}
		}, "seed %d", seed)
	}
}

func TestWaitingForLeavesOutThoseWhoCanOnlyDeny(t *testing.T) {
	t.Parallel()
	dir := office().At(start)
	tk := must(t)(vote(submit(t, planOf(stage("both", set(1, "team"), set(1, "oncall"))), dir), "bo", approvals.Approve, dir, start))
	require.Equal(t, []string{"fay"}, tk.WaitingFor(dir))
	require.Equal(t, approvals.Denied, must(t)(vote(tk, "chen", approvals.Deny, dir, start)).State)

	tk = submit(t, planOf(stage("peer", set(1, "team")), stage("last", set(1, "chen"))), dir)
	require.Equal(t, []string{"ana", "bo"}, tk.WaitingFor(dir), "chen is needed later")
}

func TestDelegateDecidesATicketThatWasWaiting(t *testing.T) {
	t.Parallel()
	tk := submit(t, planOf(stage("peer", set(1, "oncall"))), office())
	dir := away(office(), "fay", "gus", 1000)
	require.Equal(t, []string{"gus"}, tk.WaitingFor(dir.At(start)))

	noticed, err := tk.Reassess(dir, start)
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventDelegated}, types(noticed.Events))
	require.Equal(t, map[string]string{"fay": "gus"}, noticed.Ticket.Plan.Delegates)

	tr, err := vote(tk, "gus", approvals.Approve, dir, start)
	require.NoError(t, err)
	require.Equal(t, []approvals.EventType{approvals.EventDelegated, approvals.EventDecided, approvals.EventApproved}, types(tr.Events))

	replaced := away(office(), "fay", "eve", 1000)
	_, err = vote(noticed.Ticket, "gus", approvals.Approve, replaced, after(time.Minute))
	requireCode(t, approvals.CodeNotApprover, err)
	require.Equal(t, "fay", must(t)(vote(noticed.Ticket, "eve", approvals.Approve, replaced, after(time.Minute))).Decisions[0].For)

	_, err = vote(tk, "dee", approvals.Approve, away(office(), "fay", "dee", 1000), start)
	requireCode(t, approvals.CodeSelfApproval, err)
}
