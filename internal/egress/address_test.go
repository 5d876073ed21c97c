package egress_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

func TestEmbeddedIPv4IsCheckedEvenInAnAllowedPrefix(t *testing.T) {
	t.Parallel()
	policy := egress.Policy{AllowPrefixes: []netip.Prefix{netip.MustParsePrefix("::/0")}}
	check := func(addr string) error {
		return egress.CheckAddr(netip.AddrPortFrom(netip.MustParseAddr(addr), 443), policy)
	}
	for _, addr := range []string{"2002:a9fe:102::", "2001::5601:fefd", "64:ff9b::a9fe:102", "::a9fe:102", "2600::5efe:a9fe:102"} {
		require.EqualError(t, errors.Unwrap(check(addr)), addr+" embeds 169.254.1.2, which is never allowed as a destination")
	}
	for _, addr := range []string{"2002:a00:1::", "2600::5efe:a00:1", "2600::1%eth0", "::ffff:8.8.8.8"} {
		require.ErrorIs(t, check(addr), egress.ErrBlocked, addr)
	}
	for _, addr := range []string{"2002:808:808::", "2600::1:5efe:a00:1", "2600::5ffe:a00:1", "2600::5eff:a00:1", "::1"} {
		require.NoError(t, check(addr), addr)
	}
	require.ErrorIs(t, check("64:ff9b::a00:1"), egress.ErrBlocked)
	require.ErrorIs(t, egress.CheckAddr(netip.MustParseAddrPort("[2002:808:808::]:443"), egress.Policy{}), egress.ErrBlocked, "nor does the inner one vouch for the outer")
	require.EqualError(t, errors.Unwrap(egress.CheckAddr(netip.AddrPort{}, policy)), "no address")
}

func TestOnlyTCPIsDialled(t *testing.T) {
	t.Parallel()
	_, err := egress.NewTransport(loopback()).DialContext(t.Context(), "udp", "127.0.0.1:9")
	require.EqualError(t, errors.Unwrap(err), `network "udp4" is not tcp`)
}

// padded returns a text of the given length.
func padded(text string, length int) string { return text + strings.Repeat("a", length-len(text)) }

func TestCheckURLNamesTheReason(t *testing.T) {
	t.Parallel()
	policy := egress.Policy{DenyHosts: []string{"own.example"}}
	for _, p := range []string{"127.0.0.0/8", "169.254.0.0/16", "::/0"} {
		policy.AllowPrefixes = append(policy.AllowPrefixes, netip.MustParsePrefix(p))
	}
	for why, urls := range map[string][]string{
		"longer than 2048 bytes":                               {padded("", 2049), padded("https://a.example/?|", 2048)},
		"contains a space, a control character or a backslash": {"https://a.example/ ", "https://a.example/\x7f", `https://a.example/\`},
		"must not have a fragment":                             {"https://a.example/#"},
		"not an absolute url":                                  {"https:a.example", "https:///a", "https://["},
		"must not have user information":                       {"https://@a.example", "//u@a.example"},
		"host must not be percent-encoded":                     {"https://%c3%a4.example"},
		"scheme must be https":                                 {"http://a.example", "ftp://a.example"},
		"host must be a valid name that does not end in a dot": {"https://a.example.", "https://a_b.example", "https://" + padded("", 64) + ".example"},
		"host is not a valid name":                             {"https://a.1", "https://a.0x", "https://0xff"},
		"host is not allowed":                                  {"https://OWN.example", "https://a.localhost"},
		"host must be a name, not an address":                  {"https://10.0.0.1", "https://１0.0.0.1", "https://169.254.0.1", "https://[::ffff:10.0.0.1]"},
		"port is empty":                                        {"https://a.example:"},
		"port is not valid":                                    {"https://a.example:0", "https://a.example:0443", "https://a.example:65979"},
		"port 1 is not allowed":                                {"https://a.example:1", "https://127.0.0.1:1"},
	} {
		for _, u := range urls {
			_, err := egress.CheckURL(u, policy)
			require.EqualError(t, err, "url is not allowed: "+why, u)
		}
	}
	for _, u := range []string{padded("https://a.example/", 2048), "https://a.example/?~", "https://a.0xg", "https://a.cafe", "https://a.b1", "https://[2600::1]"} {
		got, err := egress.CheckURL(u, policy)
		require.NoError(t, err, u)
		require.Equal(t, u, got.String())
	}
	got, err := egress.CheckURL(`https://a.example/?"`, policy)
	require.NoError(t, err)
	require.Equal(t, "%22", got.RawQuery)
}

func TestCheckPathNamesTheReason(t *testing.T) {
	t.Parallel()
	for why, paths := range map[string][]string{
		"has an invalid escape":                       {"/%", "/%2", "/%zz"},
		"encodes a letter, a digit or one of -._~":    {"/%61", "/%7a", "/%41", "/%5a", "/%30", "/%39", "/%2d"},
		"has a control character":                     {"/%1f%ff", "/%7f%ff", "/%c2%80"},
		"encodes a slash, a backslash or a semicolon": {"/%2f", "/%5c", "/%3b", "/%20%2f"},
		"is not UTF-8":                                {"/%80"},
		"is encoded twice":                            {"/%2541", "/%25x%2541"},
		"has a dot segment":                           {"/.", "/%20"},
	} {
		for _, path := range paths {
			require.EqualError(t, egress.CheckPath(path), "request is not allowed: path "+why, path)
		}
	}
	require.NoError(t, egress.CheckPath("/!/a./%25"))
	for _, query := range []string{" ", "\x7f", "#", ";", "%"} {
		require.ErrorIs(t, egress.CheckQuery(query), egress.ErrRequest, query)
	}
}

func TestCheckUpstreamFindsEachFault(t *testing.T) {
	t.Parallel()
	for why, urls := range map[string][]string{
		"url": {"ftp://a.example", "https://:1"}, "host": {"https://a<b"},
		"user information": {"https://u@a.example", "https://a.example?q", "https://a.example#f"},
		"path":             {"https://a.example/.."},
	} {
		for _, u := range urls {
			require.ErrorContains(t, egress.CheckUpstream(egress.Upstream{BaseURL: mustURL(u)}), why, u)
			require.ErrorContains(t, egress.CheckUpstream(egress.Upstream{BaseURL: mustURL("https://a.example"), Proxy: mustURL(u)}), why, u)
		}
	}
	base := mustURL("https://a.example/")
	require.NoError(t, egress.CheckUpstream(egress.Upstream{BaseURL: base, Proxy: base}))
	for name, up := range map[string]egress.Upstream{
		"a bare question mark": {BaseURL: mustURL("https://a.example?")},
		"timeout":              {BaseURL: base, Timeout: -1},
		"limit":                {BaseURL: base, MaxResponseBytes: -1},
		"request header":       {BaseURL: base, RequestHeaders: []string{"a b"}},
		"our response header":  {BaseURL: base, ResponseHeaders: []string{"countersign-x"}},
		"a proxy's header":     {BaseURL: base, ResponseHeaders: []string{"proxy-x"}},
		"an empty credential":  {BaseURL: base, Credentials: []egress.Credential{{Name: "X-Key"}}},
	} {
		require.Error(t, egress.CheckUpstream(up), name)
	}
	_, outcome := newExecutor(t, egress.Policy{}).Connect(t.Context(), egress.Upstream{})
	require.Equal(t, egress.ErrorInvalid, outcome.ErrorClass)
}
