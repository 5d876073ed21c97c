package egress_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

func TestStreamDeadline(t *testing.T) {
	t.Parallel()
	const short, long = 300 * time.Millisecond, time.Hour
	closed := make(chan struct{})
	close(closed)
	for name, c := range map[string]struct {
		timeout, idle time.Duration
		length        string
		end           <-chan struct{}
		silent        bool
	}{
		"SilenceEndsStream":            {timeout: long, idle: short},
		"TimeoutAppliesAfterStreamEnd": {timeout: short, idle: long, end: closed},
		"TimeoutAppliesToKnownLength":  {timeout: short, idle: long, length: "100"},
		"TimeoutAppliesToTheHeaders":   {timeout: short, idle: long, silent: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if c.length != "" {
					w.Header().Set("Content-Length", c.length)
				}
				if !c.silent {
					_, _ = io.WriteString(w, "part")
					_ = http.NewResponseController(w).Flush()
				}
				<-r.Context().Done()
			}))
			defer server.Close()
			base, err := url.Parse(server.URL)
			require.NoError(t, err)
			executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: func() time.Time { return time.Time{} }})
			require.NoError(t, err)
			got := executor.Do(t.Context(), egress.Upstream{BaseURL: base, Timeout: c.timeout, IdleTimeout: c.idle}, egress.Request{
				Method: http.MethodGet, Path: "/", StreamEnd: c.end,
				Answer: func(int, []egress.Header, int64) io.Writer { return io.Discard },
			}, nil)
			if got.Stream == nil {
				require.Equal(t, egress.ErrorTimeout, got.ErrorClass)
				return
			}
			require.False(t, c.silent)
			require.True(t, got.Truncated)
			require.Error(t, got.Stream.Wait())
		})
	}
}
