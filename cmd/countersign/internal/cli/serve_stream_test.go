package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

// withUpstreamFields adds fields to the upstream of a configuration file, and returns the new file.
func withUpstreamFields(t *testing.T, file string, fields ...string) string {
	t.Helper()
	text, err := os.ReadFile(file) //nolint:gosec // a file of this test
	require.NoError(t, err)
	const name = "  - name: billing\n"
	return write(t, "countersign.yaml", strings.Replace(string(text), name, name+"    "+strings.Join(fields, "\n    ")+"\n", 1))
}

func TestE2EServeEndsAWatchWhenItDrains(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "event\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(up.Close)
	database := dbtest.Database(t)
	// In this process, the drain would wait for a stretched deadline.
	s, cmd := process(t, binary(t, ""), database, withUpstreamFields(t, settings{upstream: up.URL, drain: "1m"}.file(t), "preset: generic", "timeout: 2s", "idle_timeout: 1h"))
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.base+"/proxy/billing/watch", nil)
	require.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+apiKey)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close() //nolint:errcheck // it is cut off

	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	body, err := io.ReadAll(response.Body)
	require.Error(t, err, "a stream that was cut off must not look complete")
	require.Equal(t, "event\n", string(body))
	require.Equal(t, 0, s.end(t, time.Minute), "stderr:\n%s", s.stderr)
	requireState(t, database, response.Header.Get("Countersign-Ticket"), approvals.Succeeded)
}
