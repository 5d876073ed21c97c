package approvals_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestFinishedAllowedCallUpdatesSlackOnlyIfItCanShowThere(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method     string
		owners     []string
		onBehalfOf string
		updates    bool
	}{
		"no owner and no requester": {},
		"a newer write":             {method: "PUT", updates: true},
		"a duplicate":               {method: "POST", updates: true},
		"an owner":                  {owners: []string{"ana"}, updates: true},
		"a requester":               {onBehalfOf: "ana", updates: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, plan, s := office(), planOf(), submission()
			dir.Owners, plan.Action, s.OnBehalfOf = map[string][]string{caller: c.owners}, approvals.ActionAllow, c.onBehalfOf
			s.Call.Method = cmp.Or(c.method, "GET")
			tk := must(t)(approvals.Submit(s, plan, dir, start))
			tk = must(t)(tk.Claim(worker, dir, tk.Plan, start))
			tk = must(t)(tk.BeginExecution(1, worker, tk.Digest, dir, tk.Plan, start))
			tr, err := tk.FinishExecution(1, worker, answer(200), start)
			require.NoError(t, err)
			require.Equal(t, c.updates, slices.Contains(tr.Effects, approvals.Effect(approvals.UpdateCard{TicketID: tk.ID})))
		})
	}
}
