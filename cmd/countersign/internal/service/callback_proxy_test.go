package service

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestCallbackProxyHasAnAuthorization(t *testing.T) {
	t.Parallel()
	parse := func(settings, secret string) (*policy.Config, error) {
		text := `callers: [{name: ci, key_sha256: ` + strings.Repeat("ab", 32) + `, upstreams: [api]}]
upstreams: [{name: api, base_url: "https://api.example.com"}]
rules: [{name: all, match: {}, action: allow}]
egress: {callbacks: {` + settings + `proxy_authorization: env:LOGIN}}`
		return policy.Parse("c.yaml", []byte(text), func(string) string { return secret })
	}
	_, err := parse("", "Basic b25l")
	require.ErrorContains(t, err, "there is no proxy")
	start, err := parse(`proxy: "http://127.0.0.1:3128", `, "Basic b25l")
	require.NoError(t, err)
	require.False(t, callbackPolicy(start).ProxyAuthorization.Empty())
	require.Contains(t, start.Secrets(), "Basic b25l")

	next, err := parse(`proxy: "http://127.0.0.1:3128", `, "Basic dHdv")
	require.NoError(t, err)
	require.Equal(t, start.Egress.Callbacks, intersectEgress(start.Egress.Callbacks, next.Egress.Callbacks), "a new value needs a restart")
}
