//go:build servers

package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkLongRun in package api measures what the calls of such a run cost.
func TestLongRunServer(t *testing.T) { //nolint:paralleltest // one site at a time
	s := newSite(t)
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	t.Cleanup(server.Close)
	s.server.Env = append(s.server.Env, "BILLING_TOKEN="+upstreamSecret)
	setUp := s.serveRun(t, install{recipe: "generic", server: server.URL}, "write", "max_calls: 2000")
	cards, _ := s.costs(t, 1, setUp+`countersign run deploy -- curl --silent --show-error --fail --fail-early --parallel --parallel-max 8 \
		--request PUT --header "X-Api-Key: $COUNTERSIGN_KEY" "$COUNTERSIGN_URL/proxy/billing/items/[1-2000]"`)
	require.EqualValues(t, 2000, calls.Load())
	require.Contains(t, s.awaitRunEnd(t, cards[0]), "2,000 of 2,000 calls used")
}

// stateServer is a backend of the type http, which stores one state and its lock.
type stateServer struct {
	mu     sync.Mutex
	state  []byte
	locked bool
}

func (b *stateServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case strings.HasSuffix(r.URL.Path, "/lock"):
		b.locked = r.Method == http.MethodPost
	case r.Method == http.MethodPost:
		b.state, _ = io.ReadAll(r.Body)
	case b.state == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		_, _ = w.Write(b.state)
	}
}

const slowModule = `cat >main.tf <<'END'
terraform {
  backend "http" {
    address        = "https://countersign.example.com/proxy/billing/state"
    lock_address   = "https://countersign.example.com/proxy/billing/lock"
    unlock_address = "https://countersign.example.com/proxy/billing/lock"
    lock_method    = "POST"
    unlock_method  = "DELETE"
    username       = "key"
  }
}
resource "terraform_data" "quick" {}
resource "terraform_data" "slow" {
  depends_on = [terraform_data.quick]
  provisioner "local-exec" { command = "sleep 600" }
}
END
export TF_HTTP_PASSWORD=$COUNTERSIGN_KEY
tofu init -no-color
`

func TestTofuReachesTheTimeLimitServer(t *testing.T) { //nolint:paralleltest // one site at a time
	s, backend := newSite(t), &stateServer{}
	server := httptest.NewServer(backend)
	t.Cleanup(server.Close)
	s.server.Env = append(s.server.Env, "BILLING_TOKEN="+upstreamSecret)
	setUp := s.serveRun(t, install{recipe: "generic", server: server.URL, settings: []string{"key_from: [basic]"}}, "write", "max_duration: 30s")
	cards, output, err := s.decideAll(t, setUp+slowModule+"countersign run deploy -- tofu apply -auto-approve -no-color", "approve", "fine")
	require.Error(t, err)
	require.Len(t, cards, 1)
	require.Contains(t, output, "(max_duration)")
	s.awaitState(t, cards[0].ticket, "failed")
	backend.mu.Lock()
	defer backend.mu.Unlock()
	require.Contains(t, string(backend.state), `"quick"`)
	require.False(t, backend.locked)
}

// approveFirst runs a script, approves its first cards and leaves the others waiting.
func (s *site) approveFirst(t *testing.T, approvals int, script string) (cards int, output string, err error) {
	t.Helper()
	var printed []byte
	done := make(chan struct{})
	go func() {
		defer close(done)
		printed, err = s.command(t, script).CombinedOutput()
	}()
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		case <-time.After(100 * time.Millisecond): //nolint:forbidigo // a new ticket gives no signal
		}
		for _, k := range s.newPending(t) {
			s.seen[k.ID] = true
			if cards++; cards <= approvals {
				s.decideTicket(t, k.ID, "approve", "fine")
			}
		}
	}
	t.Logf("%s with %d of %d approvals\n%s", script, approvals, cards, printed)
	return cards, string(printed), err
}

// Whichever approval is late, Helm's error must not lead to a command that fails.
func TestHelmStopsHalfwayServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	c.serve(t, install{recipe: "kubernetes", server: c.upstream.URL, hold: "5s"})
	c.chart(t)
	const installRelease = "helm install shop%d ./chart --set version=v1"
	all, _, err := c.approveFirst(t, 100, fmt.Sprintf(installRelease, 100))
	require.NoError(t, err)
	require.Equal(t, 4, all)
	for approvals := range all {
		_, output, _ := c.approveFirst(t, approvals, fmt.Sprintf(installRelease, approvals))
		status := c.run(t, fmt.Sprintf("%shelm status shop%d 2>&1 || true", c.direct, approvals))
		require.Contains(t, output, "Countersign:")
		if strings.Contains(status, "release: not found") {
			continue
		}
		require.NotContains(t, output, "Run the same command again")
		require.Contains(t, output, "helm uninstall")
		c.run(t, fmt.Sprintf("export %s; helm uninstall shop%d; "+installRelease, c.direct, approvals, approvals))
	}
}
