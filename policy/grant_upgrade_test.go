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
`

func TestOldGrantSurvivesNewPresetDefaults(t *testing.T) {
	t.Parallel()
	load := func(text string) *policy.Config {
		c, err := policy.Parse("config.yaml", []byte(text), getenv)
		require.NoError(t, err)
		return c
	}
	c, call := load(presetsWithAGrant), couponCall("POST", "", "{}")
	owner := grantOn(t, c, call, func(p *approvals.Plan) {
		// The digest is from "policy explain --json" of commit 5142a22.
		p.PolicyDigest, p.Grants.Reach, p.Grants.Implied = "0d502f34af7d0a63be6dad2358e3e1bd96f919bdce97aba9a9e70c4102540faa", "", nil
	})
	require.Nil(t, owner.GrantOver(c.Directory(), c.Today(owner), noon))
	require.True(t, grantCovers(t, c, owner, call))
	require.False(t, grantCovers(t, load(strings.Replace(presetsWithAGrant, "{upstream: billing}", "{caller: bot}", 1)), owner, call))
}
