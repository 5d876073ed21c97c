package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
)

func TestDoctorFetchesUpstreamTokens(t *testing.T) {
	t.Parallel()
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if id, _, _ := r.BasicAuth(); id != "known" {
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = io.WriteString(w, `{"error": "invalid_client"}`)
			return
		}
		_, _ = io.WriteString(w, `{"access_token": "minted-token"}`)
	}))
	t.Cleanup(tokens.Close)
	c := newClinic(t)
	for _, id := range []string{"known", "unknown"} {
		c.replace(t, "\nupstreams:\n", fmt.Sprintf(`
upstreams:
  - {name: %s-client, base_url: %q, auth: {oauth2: {token_url: %[2]q, client_id: %[1]s, client_secret: env:SLACK_BOT_TOKEN}}}
`, id, tokens.URL))
	}
	findings, r := c.examine(t, "--only", "upstreams")
	require.Equal(t, exitFailed, r.code)
	requireFound(t, findings, doctor.LevelOK, "known-client: got a token")
	requireFound(t, findings, doctor.LevelFail, "unknown-client: get a token", "401 invalid_client")
	require.NotContains(t, r.stdout.String(), "minted-token")
}
