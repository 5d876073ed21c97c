package ruletext_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/policy"
	"countersign/policy/ruletext"
)

const grantPolicy = `
people: [{name: bo, slack: U02BO}]
callers: [{name: bot, key_sha256: 60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules:
  - name: refund
    match: {methods: [POST], path: "/refunds/{id}"}
    grants: {max_duration: 1h, max_calls: 5}
    stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]
`

func TestChangedRuleDoesNotDescribeAnEarlierGrant(t *testing.T) {
	t.Parallel()
	load := func(old, changed string) *policy.Config {
		c, err := policy.Parse("countersign.yaml", []byte(strings.Replace(grantPolicy, old, changed, 1)), func(string) string { return "" })
		require.NoError(t, err)
		return c
	}
	c, now := load("", ""), time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
	call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds/7"}
	caller, _ := c.Caller("bot")
	tr, err := approvals.Submit(approvals.Submission{ID: "tkt_01jnbm3q00000000000000000a", Caller: "bot", Call: call}, c.Plan(caller, "", call, now), c.Directory(), now)
	require.NoError(t, err)
	scope := func(c *policy.Config) describe.GrantScope {
		return describe.NewGrantScope(describe.Subject{Ticket: tr.Ticket, Matches: ruletext.Matches(c, tr.Ticket)})
	}
	require.Contains(t, scope(c).Calls, "POST /refunds/{id}")
	require.Equal(t, scope(c), scope(load("U02BO", "U02OTHER")))
	for old, changed := range map[string]string{"/refunds/{id}": "/customers/{id}/erase", "[POST]": "[POST, DELETE]", "name: refund": "name: other"} {
		got := scope(load(old, changed))
		require.Contains(t, got.Calls, "the calls that the rule matched at the time", changed)
		require.Contains(t, got.Free, "not known", changed)
	}
}
