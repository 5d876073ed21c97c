package policy_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func parseServer(t *testing.T, settings string) *policy.Config {
	t.Helper()
	c, err := parseTools("server: {" + settings + "}\n" + toolsBase + toolRules)
	require.NoError(t, err)
	return c
}

func TestTrustedProxyMayBeOneAddress(t *testing.T) {
	t.Parallel()
	want := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("::1/128")}
	require.Equal(t, want, parseServer(t, `trusted_proxies: [127.0.0.1, "::1"]`).Server.TrustedProxies)
}

func TestPublicURLWithAPathGetsAWarning(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, parseServer(t, `public_url: "https://example.com/gate"`).Warnings(), "public_url has a path")
	require.Empty(t, parseServer(t, `public_url: "https://example.com/"`).Warnings())
}
