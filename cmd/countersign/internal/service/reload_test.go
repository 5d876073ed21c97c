package service

import (
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

const minimalConfig = `
callers: [{name: bot, key_sha256: 2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "https://billing.example.com"}]
rules: [{name: read-only, match: {upstream: billing, methods: [GET]}, action: allow}]
`

func TestEgressIsNarrowedAtOnceAndWidenedByARestartOnly(t *testing.T) {
	t.Parallel()
	one, two := netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("192.168.0.0/16")
	start := policy.EgressPolicy{AllowHTTP: true, AllowPrefixes: []netip.Prefix{one}, AllowPorts: []uint16{8080, 9090}}
	next := policy.EgressPolicy{AllowHTTP: true, AllowLoopback: true, AllowPrefixes: []netip.Prefix{one, two}, AllowPorts: []uint16{9090}}
	require.Equal(t, policy.EgressPolicy{AllowHTTP: true, AllowPrefixes: []netip.Prefix{one}, AllowPorts: []uint16{9090}}, intersectEgress(start, next))
	config := func(p policy.EgressPolicy) *policy.Config { return &policy.Config{Egress: policy.Egress{Callbacks: p}} }
	require.Equal(t, []string{"egress.callbacks"}, needRestart(config(start), config(next)))
	require.Empty(t, needRestart(config(start), config(policy.EgressPolicy{})))

	proxied := next
	proxied.Proxy = &url.URL{Scheme: "http", Host: "egress:3128"}
	require.Nil(t, intersectEgress(start, proxied).Proxy, "the proxy is that of the start")
	require.Equal(t, proxied.Proxy, intersectEgress(proxied, start).Proxy)
	require.Equal(t, []string{"egress.callbacks"}, needRestart(config(next), config(proxied)))
	require.Empty(t, needRestart(config(proxied), config(proxied)))
}

func TestFingerprintIsOfEverythingThatIsRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	put := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	put("a.yaml", "one")
	file, whole := fingerprintOf(filepath.Join(dir, "a.yaml")), fingerprintOf(dir)
	require.Equal(t, whole, fingerprintOf(dir))
	put("README", "not read")
	require.Equal(t, whole, fingerprintOf(dir))
	put("b.yml", "it would be refused")
	require.NotEqual(t, whole, fingerprintOf(dir))
	require.NoError(t, os.Remove(filepath.Join(dir, "b.yml")))
	require.Equal(t, whole, fingerprintOf(dir))
	put("a.yaml", "two")
	require.NotEqual(t, whole, fingerprintOf(dir))
	require.NotEqual(t, file, fingerprintOf(filepath.Join(dir, "a.yaml")))

	pipe := filepath.Join(dir, "pipe.yaml")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	require.Equal(t, fingerprintOf(pipe), fingerprintOf(pipe), "it does not wait for a writer")
	require.Equal(t, fingerprintOf("/nowhere"), fingerprintOf("/nowhere"))
	require.NotEqual(t, fingerprintOf("/nowhere"), fingerprintOf("/elsewhere"))
}

func TestReceiversAreToldWhereToReadAboutWhoCallsThem(t *testing.T) {
	t.Parallel()
	for public, want := range map[string]string{
		"https://gate.example.com": "https://gate.example.com/openapi.yaml", "https://example.com/gäte": "https://example.com/g%C3%A4te/openapi.yaml", "": "",
	} {
		require.Equal(t, want, documentationURL(policy.Server{PublicURL: public}))
	}
}
