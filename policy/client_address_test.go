package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestClientAddressComesFromTheTrustedProxyOnly: the networks of keys, the slowing
// down of guesses and the audit trail go by this address.
func TestClientAddressComesFromTheTrustedProxyOnly(t *testing.T) {
	t.Parallel()
	const proxies = "server: {trusted_proxies: [10.0.0.0/24, \"fd00:1::/64\"]}\n"
	for name, c := range map[string]struct {
		config, connected string
		forwarded         []string
		want              string
	}{
		"directly":                         {proxies, "192.0.2.7:4711", nil, "192.0.2.7"},
		"through a proxy":                  {proxies, "10.0.0.2:4711", []string{"192.0.2.7"}, "192.0.2.7"},
		"through two":                      {proxies, "10.0.0.2:4711", []string{"192.0.2.7, 10.0.0.3"}, "192.0.2.7"},
		"through two, in fields":           {proxies, "[fd00:1::2]:4711", []string{"192.0.2.7", "10.0.0.3"}, "192.0.2.7"},
		"with a port":                      {proxies, "10.0.0.2:4711", []string{"[2001:db8::1]:99"}, "2001:db8::1"},
		"what callers say is not believed": {proxies, "10.0.0.2:4711", []string{"10.9.9.9, 192.0.2.7"}, "192.0.2.7"},
		"nor what others than proxies say": {proxies, "192.0.2.7:4711", []string{"10.9.9.9"}, "192.0.2.7"},
		"nobody is trusted by default":     {"", "10.0.0.2:4711", []string{"192.0.2.7"}, "10.0.0.2"},
		"the proxy itself":                 {proxies, "10.0.0.2:4711", nil, "10.0.0.2"},
		"no address at all":                {proxies, "10.0.0.2:4711", []string{"unknown"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := parse(t, map[string]string{"server": c.config}).Server
			require.Equal(t, c.want, server.ClientAddress(c.connected, c.forwarded))
		})
	}
}
