package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const presetsWithAGrant = `
callers: [{name: bot, key_sha256: abababababababababababababababababababababababababababababababab, upstreams: [billing]}]
people: [{name: bo, email: bo@example.com}]
upstreams:
  - {name: billing, base_url: "https://billing.internal"}
  - {name: sdk, base_url: "https://sdk.internal", preset: generic}
  - {name: hub, base_url: "https://hub.internal", preset: github}
  - {name: lab, base_url: "https://lab.internal", preset: gitlab}
  - {name: pay, base_url: "https://pay.internal", preset: stripe}
  - {name: cluster, base_url: "https://cluster.internal", preset: kubernetes}
rules:
  - name: it
    match: {upstream: billing}
    grants: {max_duration: 1h, max_calls: 5, same: [path]}
    stages: [{name: s, need: [{from: [bo], approvals: 1}]}]
  - name: edit
    match: {upstream: pay, methods: [PUT], path: /plan}
    preview: {path: /plan}
    stages: [{name: s, need: [{from: [bo], approvals: 1}]}]
`

func TestOldGrantSurvivesNewDefaults(t *testing.T) {
	t.Parallel()
	load := func(text string) *policy.Config {
		c, err := policy.Parse("config.yaml", []byte(text), getenv)
		require.NoError(t, err)
		return c
	}
	c, call := load(presetsWithAGrant), couponCall("POST", "", "{}")
	owner := grantOn(t, c, call, func(p *approvals.Plan) {
		// Commit 5142a22 computed this digest.
		p.PolicyDigest, p.Grants.Reach, p.Grants.Implied = "ab4dc5d08361fb9348727cf7225237a2932da0b6ce67219a5f68de42f81c6472", "", nil
	})
	require.Nil(t, owner.GrantOver(c.Directory(), c.Today(owner), noon))
	require.True(t, grantCovers(t, c, owner, call))
	require.True(t, c.Rules[1].Preview.FullViewOnly, "the configuration keeps its default")
	require.False(t, grantCovers(t, load(strings.Replace(presetsWithAGrant, "{upstream: billing}", "{upstream: billing, caller: bot}", 1)), owner, call))
}

func TestTicketsOutlastANewTimeoutInAConfigurationWithGrants(t *testing.T) {
	t.Parallel()
	withTimeout := func(timeout string) policy.Upstream {
		text := strings.Replace(presetsWithAGrant, "preset: generic", "preset: generic, timeout: "+timeout, 1)
		c, err := policy.Parse("config.yaml", []byte(text), getenv)
		require.NoError(t, err)
		u, _ := c.Upstream("sdk")
		return u
	}
	before, after := withTimeout("40s"), withTimeout("50s")
	require.Contains(t, after.CompatibleDigests([]string{before.Settings()}), before.Digest)
}
