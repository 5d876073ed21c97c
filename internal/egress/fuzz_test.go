package egress_test

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

// inward reports whether an address is not public, or embeds one that is not. It does not use the guard's tables.
func inward(a netip.Addr) bool {
	b := a.AsSlice()
	switch {
	case !a.IsGlobalUnicast() || a.IsPrivate() || a.Zone() != "":
		return true
	case a.Is4():
		return b[0] == 0 || b[0] >= 240 || (b[0] == 100 && b[1]&0xc0 == 64) || (b[0] == 198 && b[1]&0xfe == 18) || a.String() == "168.63.129.16"
	case b[0] == 0x20 && b[1] == 0x02: // 6to4
		return inward(netip.AddrFrom4([4]byte(b[2:6])))
	case string(b[:12]) == "\x00\x64\xff\x9b\x00\x00\x00\x00\x00\x00\x00\x00", string(b[9:12]) == "\x00\x5e\xfe": // NAT64, ISATAP
		return inward(netip.AddrFrom4([4]byte(b[12:])))
	}
	return b[0]&0xe0 != 0x20 || string(b[:4]) == "\x20\x01\x00\x00" // not assigned, Teredo
}

func FuzzNoCallbackGoesInward(f *testing.F) {
	for _, seed := range []string{
		"93.184.216.34", "127.0.0.1", "10.0.0.1", "100.64.0.1", "169.254.169.254", "168.63.129.16", "2606:4700::1", "::1", "fe80::1", "fd00:ec2::254",
		"::ffff:169.254.169.254", "64:ff9b::a00:1", "2002:a00:1::", "2001::1", "2606:4700::5efe:a00:1",
	} {
		f.Add(netip.MustParseAddr(seed).AsSlice(), "")
	}
	require.NoError(f, egress.CheckAddr(netip.MustParseAddrPort("93.184.216.34:443"), egress.Policy{}), "not everything is refused")
	careless := egress.Policy{AllowPrefixes: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}}
	f.Fuzz(func(t *testing.T, raw []byte, zone string) {
		long := slices.Concat(raw, make([]byte, 16))
		for _, a := range []netip.Addr{netip.AddrFrom4([4]byte(long)), netip.AddrFrom16([16]byte(long)).WithZone(zone)} {
			at := netip.AddrPortFrom(a, 443)
			if inward(a) {
				require.ErrorIs(t, egress.CheckAddr(at, egress.Policy{}), egress.ErrBlocked, "%s", a)
			}
			if a.IsLinkLocalUnicast() || a.IsUnspecified() {
				require.ErrorIs(t, egress.CheckAddr(at, careless), egress.ErrBlocked, "%s, whatever is allowed", a)
			}
		}
	})
}

var (
	// unambiguous matches URLs that all parsers read alike. numeric matches hosts that some resolver reads as an
	// address.
	unambiguous = regexp.MustCompile(`^https://([a-z0-9-]+(?:\.[a-z0-9-]+)*)(?::[1-9][0-9]*)?(?:[/?][!$-\[\]-~]*)?$`)
	numeric     = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)
)

func FuzzACallbackURLHasOneReading(f *testing.F) {
	for _, seed := range []string{
		"https://example.com/hook?a=b", "HTTPS://Bücher.example:443/ä?ö", "https://a@example.com", "https://example.com\\@127.0.0.1", "https://0x7f.1/",
		"https://①②⑦。0。0。1", "https://[::1]/", "https://LOCALHOST", "https://example.com.", "https://xn--bcher-kva.example", "https://example.com:0443",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		u, err := egress.CheckURL(raw, egress.Policy{})
		if err != nil {
			require.ErrorIs(t, err, egress.ErrURL)
			return
		}
		require.Regexp(t, unambiguous, u.String())
		host := unambiguous.FindStringSubmatch(u.String())[1]
		require.Equal(t, u.Hostname(), host)
		require.NotRegexp(t, numeric, host)
		require.False(t, strings.HasSuffix("."+host, ".localhost"))
		again, err := egress.CheckURL(u.String(), egress.Policy{})
		require.NoError(t, err, "what was taken at the submit is at the delivery: %s", u)
		require.Equal(t, u.String(), again.String())
	})
}
