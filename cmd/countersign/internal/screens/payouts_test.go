package screens

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/testtools/harness"
	"countersign/internal/testtools/ports"
	"countersign/internal/testtools/settle"
)

// bank pays once for each idempotency key. Half of its 502s come after the payment.
type bank struct {
	mu      sync.Mutex
	random  *rand.Rand
	rejects bool // the token
	flaky   bool
	paid    map[string]string // the path, by key
	seen    map[int]int       // responses, by status
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	status, pays := http.StatusOK, r.Method != http.MethodGet
	switch n := b.random.IntN(6); {
	case b.rejects:
		status, pays = http.StatusUnauthorized, false
	case b.flaky && n < 2:
		status, pays = http.StatusTooManyRequests, false
	case b.flaky && n < 4:
		status, pays = http.StatusBadGateway, pays && n == 2
	}
	if pays {
		b.paid[r.Header.Get("Idempotency-Key")] = r.URL.Path
	}
	b.seen[status]++
	w.WriteHeader(status)
}

func (b *bank) locked(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

// open serves the bank at an address until the returned server is closed.
func (b *bank) open(i *incidentWorld, address string) *http.Server {
	listener, err := new(net.ListenConfig).Listen(i.t.Context(), "tcp", address)
	require.NoError(i.t, err)
	server := &http.Server{Addr: listener.Addr().String(), Handler: b, ReadHeaderTimeout: patience}
	go server.Serve(listener) //nolint:errcheck // it ends when it is closed
	i.t.Cleanup(func() { _ = server.Close() })
	return server
}

func TestE2EPayoutsOutlastFaultsAndARevertedEdit(t *testing.T) {
	t.Parallel()
	lastRelease := filepath.Join(t.TempDir(), "countersign")
	require.NoError(t, harness.LastRelease().Build(t.Context(), lastRelease))
	i := newIncidentWorld(t)
	b := &bank{random: rand.New(rand.NewPCG(1, 2)), paid: map[string]string{}, seen: map[int]int{}} //nolint:gosec // it must repeat
	server := b.open(i, ports.Reserve(t))
	i.config = strings.NewReplacer(
		"\nupstreams:\n", "\nupstreams:\n  - {name: bank, base_url: \"http://"+server.Addr+"\", idempotent: true, retry_on: [401, 429, 502]}\n",
		"upstreams: [", "upstreams: [bank, ",
		"people:\n", "delegates: {"+operator+": ana00}\npeople:\n",
		"[GET]}, action: allow", "[GET]}, action: allow, record: access",
		"  - {name: write,", "  - {name: small, match: {methods: [POST]}, action: allow, budget: {calls: 150, per: 1h}}\n  - {name: write, batch: true,",
	).Replace(i.config)
	i.reconfigure(i.config)
	i.enterAbsence(operator, false)
	status, _ := i.send(apiClient, http.MethodGet, "/proxy/bank/balance", http.Header{"Authorization": {"Bearer " + keyOf("bot00")}}, nil)
	require.Equal(t, http.StatusOK, status)

	// 1. The token is rejected for a minute. The job submits each payout once, and most of the large ones are approved.
	b.locked(func() { b.rejects = true })
	minute := time.After(time.Minute) //nolint:forbidigo // the service backs off by the real clock
	var paths []string
	var undecided []fields
	for n := range 300 {
		ticket := i.submit(keyOf("bot00"), http.MethodPost, "bank", fmt.Sprint("payout", n), nil)
		paths = append(paths, fmt.Sprint("/", canary, "/payout", n))
		require.Equal(t, n >= 150, ticket["state"] == "pending", "the first half is under the budget")
		if n >= 280 {
			undecided = append(undecided, ticket)
		} else if n >= 150 {
			i.approve(ticket)
		}
	}
	<-minute

	// 2. The upstream answers 429 and 502 at random. Meanwhile a file without the caller is loaded and reverted.
	b.locked(func() { b.rejects, b.flaky = false, true })
	i.eventually(func(c *assert.CollectT) { b.locked(func() { assert.Greater(c, len(b.paid), 40) }) })
	i.reconfigure(i.withoutCaller(i.config))
	i.awaitTicket(undecided[0]["id"].(string), "the configuration lacks its caller")
	i.reconfigure(i.config)

	// 3. The upstream goes away, and returns.
	require.NoError(t, server.Close())
	for _, ticket := range undecided {
		i.awaitTicket(ticket["id"].(string), `"stalled":null`)
		i.approve(ticket)
	}
	i.awaitTicket(undecided[0]["id"].(string), `"reason":"upstream_unreachable"`)
	b.locked(func() { b.flaky = false })
	b.open(i, server.Addr)

	i.eventually(func(c *assert.CollectT) {
		var states string
		require.NoError(c, i.w.pool.QueryRow(t.Context(), `SELECT string_agg(state || ' ' || n, ', ') FROM (SELECT state, count(*) n FROM tickets GROUP BY 1) s`).Scan(&states))
		assert.Equal(c, "succeeded 300", states)
	})
	b.locked(func() {
		require.ElementsMatch(t, paths, slices.Collect(maps.Values(b.paid)))
		require.Len(t, b.seen, 4, "each kind of response")
		t.Log("responses by status:", b.seen)
	})

	settle.Wait(t, i.w.database)
	bundle := filepath.Join(t.TempDir(), "evidence.tar")
	out, code := i.cli("audit", "export", "--config", i.w.path, "--unrecorded", "--out", bundle)
	require.Zero(t, code, out)
	out, code = i.cli("audit", "verify", bundle, "--key", i.w.keys.LogKey.Text)
	require.Zero(t, code, out)
	old, err := harness.Output(t.Context(), "", nil, lastRelease, "audit", "verify", bundle, "--key", i.w.keys.LogKey.Text)
	require.NoError(t, err, old)
	t.Log(out, old)
}
