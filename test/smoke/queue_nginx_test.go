package smoke_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/test/harness"
)

// load is a number of calls, nginx's limit in requests a second, its burst, and further settings of the upstream.
type load struct {
	calls, rate    int
	burst, setting string
}

const burstOf50 = "burst=50 nodelay"

const nginxConfig = `daemon off; master_process off; pid nginx.pid; error_log stderr crit;
events { worker_connections 4096; }
http {
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  access_log access.log;
  limit_req_zone $server_port zone=all:1m rate=%dr/s;
  limit_req_status 429;
  server {
    listen %s;
    location = /readyz { return 200; }
    location / { limit_req zone=all %s; proxy_pass %s; }
  }
}`

func TestE2EApprovedCallsOutlastTheLimitOfNginx(t *testing.T) {
	t.Parallel()
	_, binary := build(t)
	took, attempts := sendThroughNginx(t, binary, load{calls: 300, rate: 50, burst: burstOf50})
	t.Logf("%d attempts in %s", attempts, took)
}

func BenchmarkBehindNginx(b *testing.B) {
	_, binary := build(b)
	for name, l := range map[string]load{
		"without rate": {calls: 1000, rate: 50, burst: burstOf50},
		"with rate":    {calls: 1000, rate: 50, burst: burstOf50, setting: ", rate: 50/s"},
		"no burst":     {calls: 60, rate: 2},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				took, attempts := sendThroughNginx(b, binary, l)
				b.ReportMetric(took.Seconds(), "s")
				b.ReportMetric(took.Seconds()/float64(l.calls/l.rate), "×limit")
				b.ReportMetric(float64(attempts), "attempts")
			}
		})
	}
}

// sendThroughNginx releases approved calls all at once, and requires that each succeeds once. It returns the time until
// the last one arrived, and the number of requests that nginx got.
func sendThroughNginx(tb testing.TB, binary string, l load) (took time.Duration, attempts int) {
	tb.Helper()
	var mu sync.Mutex
	var last time.Time
	effects := make(map[string]int)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		effects[r.Header.Get("Idempotency-Key")]++
		last = time.Now()
	}))
	tb.Cleanup(upstream.Close)
	addr, log := startNginx(tb, upstream.URL, l)
	q := startQueue(tb, binary, "15m", "billing", fmt.Sprintf("  - {name: billing, base_url: 'http://%s', retry_on: [429]%s}", addr, l.setting))

	require.NoError(tb, q.operator.Halt(tb.Context(), "to release the calls together"))
	want := make(map[string]int)
	for range l.calls {
		want[q.approved(client.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds"})] = 1
	}
	began := time.Now()
	require.NoError(tb, q.operator.Resume(tb.Context(), "all are approved"))
	for id := range want {
		ticket, err := q.caller.Wait(tb.Context(), id)
		require.NoError(tb, err)
		require.NoError(tb, ticket.Err())
	}
	q.verify()
	mu.Lock()
	defer mu.Unlock()
	require.Equal(tb, want, effects)
	return last.Sub(began), strings.Count(readFile(tb, log), "POST /refunds")
}

func startNginx(tb testing.TB, upstream string, l load) (addr, log string) {
	tb.Helper()
	binary, err := exec.LookPath("nginx")
	if err != nil {
		binary = "/usr/sbin/nginx"
	}
	addr, err = harness.FreeAddress(tb.Context())
	require.NoError(tb, err)
	dir := tb.TempDir()
	require.NoError(tb, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, nginxConfig, l.rate, addr, l.burst, upstream), 0o600))
	start(tb, &harness.Server{Name: "nginx", Addr: addr, Binary: binary, Args: []string{"-p", dir, "-c", "nginx.conf", "-e", "stderr"}})
	return addr, filepath.Join(dir, "access.log")
}
