package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestTimeoutDefaults(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fields, server string
		idle, drain    time.Duration
	}{
		{"", "{}", 5 * time.Minute, time.Minute},
		{"timeout: 50s", "{}", 50 * time.Second, time.Minute},
		{"timeout: 15m", "{}", 15 * time.Minute, 15*time.Minute + 10*time.Second},
		{"timeout: 15m, idle_timeout: 2m", "{drain: 1m}", 2 * time.Minute, time.Minute},
	} {
		config, err := policy.Parse("config.yaml", []byte(sections(map[string]string{
			"server":    "server: " + c.server + "\n",
			"upstreams": `upstreams: [{name: billing, base_url: "https://billing.internal", ` + c.fields + "}]\n",
		})), getenv)
		require.NoError(t, err, c.fields)
		require.Equal(t, 45*time.Second, config.Upstreams[0].Hold, c.fields)
		require.Equal(t, c.idle, config.Upstreams[0].IdleTimeout, c.fields)
		require.Equal(t, c.drain, config.Server.Drain, c.fields)
	}
}
