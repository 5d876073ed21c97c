package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestKeyFromTakesAnyHeader(t *testing.T) {
	t.Parallel()
	u := parse(t, map[string]string{"upstreams": presetUpstream(`preset: generic, key_from: [X-Vault-Token, apikey, Bearer], error_format: vault`)}).Upstreams[0]
	require.Equal(t, []string{"x-vault-token", "apikey", "bearer"}, u.KeyFrom)
}

func TestUpstreamMaxBodyReplacesTheServers(t *testing.T) {
	t.Parallel()
	for limit, refused := range map[string]bool{"1KiB": true, "8MiB": false} {
		c := parse(t, map[string]string{"upstreams": presetUpstream("preset: generic, max_body: " + limit)})
		bot, _ := c.Caller("bot")
		call := approvals.Call{Upstream: "billing", Method: "PUT", Path: "/a", Body: make([]byte, 2<<20)}
		problem := c.ExplainSubmit(bot, "", call, noon, time.Time{}).Problem
		require.Equal(t, refused, strings.Contains(problem, "the upstream's max_body"), limit)
		require.Equal(t, refused, problem != "", limit)
	}
}
