package policy_test

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

// The digests are among what is compared: tickets that wait during an upgrade are bound to them.
func TestCompleteExampleKeepsItsDigest(t *testing.T) {
	t.Parallel()
	// This is the complete example of the release. Do not add fields to it.
	c, err := policy.Load("testdata/released.yaml", getenv)
	require.NoError(t, err)
	var text []byte
	for _, part := range []any{c.Digest, c.Server, c.Audit, c.Operations, c.Slack, c.Egress, c.Logins(), c.People, c.Groups, c.Callers, c.Upstreams[0].Digest, c.Rules} {
		line, err := json.Marshal(part)
		require.NoError(t, err)
		text = append(append(text, line...), '\n')
	}
	golden(t, "testdata/complete.golden", string(text))
}

func TestSetOrderIsNotInTheDigest(t *testing.T) {
	t.Parallel()
	const text = `
logins: [<{issuer: 'https://a', audience: a}|{issuer: 'https://b', audience: a}>]
people: [<{name: ana, slack: U1}|{name: bo, slack: U2}>]
groups: [<{name: g, members: [ana]}|{name: h, members: [bo]}>]
upstreams: [<{name: u, base_url: 'https://u'}|{name: v, base_url: 'https://v'}>,
  {name: w, base_url: 'https://w', success: [<200-201|200-204>, <404|410>],
    credentials: [<{header: a, prefix: p, value: env:A}|{header: b, prefix: p, value: env:A}>]}]
callers: [<{name: c, key_sha256: env:C, upstreams: [u]}|{name: d, key_sha256: env:D, upstreams: [u]}>,
  {name: e, upstreams: [<u|v>], login: [<{issuer: 'https://a', claims: {a: b}}|{issuer: 'https://a', claims: {a: c}}>],
    callbacks: {secret: env:S, origins: [<{origin: 'https://a', timeout: 1s}|{origin: 'https://b', disable_after: 1h}>]}}]
rules: [{name: r, match: {}, action: allow}]
`
	for _, pair := range []string{"$1, $2", "$2, $1"} {
		c, err := policy.ParseUnresolved("config.yaml", []byte(regexp.MustCompile(`<(.*?)\|(.*?)>`).ReplaceAllString(text, pair)))
		require.NoError(t, err)
		require.Equal(t, "4c794380bd908b0789f1649fee6fd98d3d89891907fa2585f4ac6f910ac829c0", c.Digest, pair)
	}
}

func TestCheckpointsArePostedHourlyByDefault(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{"file: a": time.Hour, "every: 1m": time.Minute} {
		require.Equal(t, want, parse(t, map[string]string{"audit": "audit: {publish: {" + text + "}}\n"}).Audit.Publish.Every)
	}
}
