package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestBatches(t *testing.T) {
	t.Parallel()
	const stages = "stages: [{name: s, need: [{from: [bo], approvals: 1}]}]"
	load := func(rule string) (*policy.Config, error) {
		return policy.Parse("batch.yaml", []byte(`
server: {listen: "127.0.0.1:8080", public_url: "https://countersign.example.com"}
callers: [{name: bot, key_sha256: abababababababababababababababababababababababababababababababab, upstreams: [billing]}]
people: [{name: bo, email: bo@example.com}]
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules: [{name: r, match: {upstream: billing}, `+rule+`}]`), func(string) string { return "" })
	}
	for rule, want := range map[string]bool{
		stages: false, "batch: true, " + stages: true, "batch: true, confirm: modal, " + stages: true, "batch: true, confirm: code, " + stages: false,
	} {
		c, err := load(rule)
		require.NoError(t, err, rule)
		caller, _ := c.Caller("bot")
		ticket := approvals.Ticket{Plan: c.Plan(caller, "", approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}, time.Time{})}
		require.Equal(t, want, c.Batches(ticket), rule)
		ticket.Plan.Stages[0].Assurance = approvals.AssurancePasskey
		require.False(t, c.Batches(ticket), "with a passkey: %s", rule)
	}
	_, err := load("batch: true, action: allow")
	require.ErrorContains(t, err, "batch applies only to rules with stages")
}
