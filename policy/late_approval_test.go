package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestLateApproval(t *testing.T) {
	t.Parallel()
	const stages = "stages: [{name: one, need: [{from: [security], approvals: 1}]}]"
	for _, c := range []struct {
		upstream, rule, unset string
		onRepeat              bool
		within                time.Duration
	}{
		{"hold: 1s", stages, policy.LateOnRepeat, true, 4 * time.Hour},
		{"hold: 1s", "execute_within: 15m, " + stages, policy.LateOnRepeat, true, 15 * time.Minute},
		{"hold: 1s", stages, policy.LateSend, false, 15 * time.Minute},
		{"late_approval: send", stages, policy.LateOnRepeat, false, 15 * time.Minute},
		{"late_approval: on_repeat", stages, policy.LateSend, true, 4 * time.Hour},
		{"late_approval: on_repeat", "late_approval: send, " + stages, policy.LateOnRepeat, false, 15 * time.Minute},
		{"late_approval: send", "late_approval: on_repeat, " + stages, policy.LateSend, true, 4 * time.Hour},
		{"hold: 1s", "action: allow", policy.LateOnRepeat, true, 15 * time.Minute},
	} {
		file := billingWith(c.upstream)
		file["rules"] = "rules:\n  - {name: r, match: {}, " + c.rule + "}\n"
		config := parse(t, file)
		require.Empty(t, config.Warnings())
		submitted := plan(t, config, "bot", "DELETE", "/a")
		require.False(t, submitted.OnRepeat, "POST /v1/tickets is not affected")
		upstream, _ := config.Upstream("billing")
		held := config.WithLateApproval(submitted, upstream, c.unset)
		require.Equal(t, c.onRepeat, held.OnRepeat, c)
		require.Equal(t, c.within, held.ExecuteWithin, c)
		ticket := approvals.Ticket{Caller: "bot", Plan: held, Call: approvals.Call{Upstream: "billing", Method: "DELETE", Path: "/a"}}
		require.GreaterOrEqual(t, config.AtSend(ticket, time.Time{}).ExecuteWithin, c.within, "the recheck must not end the wait sooner: %v", c)
	}
	require.ErrorContains(t, problems(t, sections(map[string]string{"rules": "rules: [{name: r, match: {}, action: allow, late_approval: send}]\n"})), "only to rules with stages")
}
