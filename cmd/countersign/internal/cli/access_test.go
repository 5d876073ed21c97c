package cli

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/execution"
)

const accessPolicy = `audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
encryption: {keyset: env:KEYSET}
operations: {listen: "127.0.0.1:0"}
callers:
  - {name: ci, key_sha256: %[1]s, upstreams: [billing, narrow, slow, flaky]}
upstreams:
  - {name: billing, base_url: "%[2]s", credentials: [{header: Authorization, value: env:BILLING_TOKEN}]}
  - {name: narrow, base_url: "%[2]s", concurrency: 1, timeout: 1m}
  - {name: slow, base_url: "%[2]s", rate: 1/h}
  - {name: flaky, base_url: "%[2]s", breaker: {failures: 1, within: 1m, for: 1h}}
rules:
  - {name: search, match: {methods: [GET], path: /search}, action: allow, record: access, redact: [query.email]}
  - {name: reads, match: {methods: [GET, HEAD]}, action: allow, record: access}
`

const accessHeader = "Countersign-Access-Record"

// accessWorld is a service whose reads get access records, and its upstream.
type accessWorld struct {
	served
	url, config string
	conn        *pgx.Conn
}

func newAccessWorld(t *testing.T) accessWorld {
	t.Helper()
	w := accessWorld{url: dbtest.Database(t)}
	pool := dbtest.PoolOf(t, w.url)
	up := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/recorded":
			var n int
			_ = pool.QueryRow(r.Context(), `SELECT count(*) FROM audit.access WHERE path = '/recorded' AND status IS NULL`).Scan(&n)
			_, _ = fmt.Fprint(out, n)
		case "/large":
			_, _ = io.WriteString(out, strings.Repeat("x", 3<<20)+r.Header.Get("Authorization")) //nolint:gosec // a test server
		case "/watch":
			_, _ = io.WriteString(out, "first\n")
			_ = http.NewResponseController(out).Flush()
			<-r.Context().Done()
		case "/broken":
			_, _ = io.WriteString(out, "half")
			_ = http.NewResponseController(out).Flush()
			panic(http.ErrAbortHandler)
		case "/reset":
			panic(http.ErrAbortHandler)
		default:
			http.NotFound(out, r)
		}
	}))
	t.Cleanup(up.Close)
	w.config = write(t, "gate.yaml", fmt.Sprintf(accessPolicy, hashOf("bot"), up.URL))
	w.served = serve(t, w.url, w.config)
	conn, err := pgx.Connect(t.Context(), w.url)
	require.NoError(t, err)
	w.conn = conn
	t.Cleanup(func() { _ = w.conn.Close(t.Context()) })
	return w
}

func (w accessWorld) text(t *testing.T, sql string, args ...any) (out string) {
	t.Helper()
	require.NoError(t, w.conn.QueryRow(t.Context(), `SELECT coalesce((`+sql+`)::text, '')`, args...).Scan(&out))
	return out
}

func (w accessWorld) awaitResult(t *testing.T, path, want string) {
	t.Helper()
	dbtest.Eventually(t, path+" gets its result", func() bool {
		return w.text(t, `SELECT concat(status, error) FROM audit.access WHERE path = $1 ORDER BY at LIMIT 1`, path) == want
	})
}

// open starts a GET and leaves the body to the test.
func (w accessWorld) open(t *testing.T, path string, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.base+path, nil)
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+apiKey)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1]) //nolint:gosec // names and values come in pairs
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

//nolint:paralleltest,tparallel,bodyclose // the subtests share one service, in order; open closes the bodies
func TestE2EAccessRecords(t *testing.T) {
	t.Parallel()
	w := newAccessWorld(t)
	dbtest.Eventually(t, "the signer has checked the log", func() bool { return w.get(t, "/proxy/billing/ready").status == 404 })

	t.Run("RecordsBeforeForwarding", func(t *testing.T) {
		got := w.get(t, "/proxy/billing/recorded")
		require.Equal(t, "1", string(got.body))
		require.Empty(t, got.header.Get("Countersign-Ticket"))
		require.Equal(t, "ci billing GET reads", w.text(t, `SELECT concat_ws(' ', caller, upstream, method, rule) FROM audit.access WHERE record = $1`, got.header.Get(accessHeader)))
		require.Equal(t, 404, w.do(t, http.MethodHead, "/proxy/billing/head", nil).status)
	})
	t.Run("StreamsAndScrubs", func(t *testing.T) {
		got := w.get(t, "/proxy/billing/large")
		require.Equal(t, "[redacted]", string(got.body[3<<20:]))
		_, err := io.ReadAll(w.open(t, "/proxy/billing/broken").Body)
		require.Error(t, err, "a broken body does not look complete")
	})
	t.Run("ReportsALostUpstream", func(t *testing.T) {
		got := w.get(t, "/proxy/flaky/reset")
		require.Equal(t, 504, got.status, "%s", got.body)
		require.Empty(t, got.header.Get(accessHeader), "only the upstream's responses have it")
		got = w.get(t, "/proxy/flaky/next")
		require.Equal(t, 503, got.status)
		require.Contains(t, string(got.body), "circuit breaker")
	})
	t.Run("ObeysTheRate", func(t *testing.T) {
		require.Equal(t, 404, w.get(t, "/proxy/slow/one").status)
		got := w.get(t, "/proxy/slow/two")
		require.Equal(t, 429, got.status)
		require.NotEmpty(t, got.header.Get("Retry-After"))
	})
	t.Run("HoldsASlotUntilTheClientLeaves", func(t *testing.T) {
		watch := w.open(t, "/proxy/narrow/watch")
		line, err := bufio.NewReader(watch.Body).ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, "first\n", line)
		require.Equal(t, "1", w.text(t, `SELECT count(*) FROM access_slots`))
		w.awaitResult(t, "/watch", "200")
		require.NoError(t, watch.Body.Close())
		require.Equal(t, 404, w.get(t, "/proxy/narrow/after").status)
	})
	t.Run("RecordsAnnotationsAndRedacts", func(t *testing.T) {
		w.open(t, "/proxy/billing/search?email=hidden", "Countersign-Justification", "month end")
		w.open(t, "/proxy/billing/list?page=shown")
		require.Equal(t, "month end", w.text(t, `SELECT justification FROM audit.access WHERE rule = 'search'`))
		stored := w.text(t, `SELECT string_agg(calls::text, '') FROM access_batches`)
		require.Contains(t, stored, "page=shown")
		require.NotContains(t, stored, "hidden")
		require.Equal(t, 422, w.open(t, "/proxy/billing/nul", "Countersign-Justification", "a%00b").StatusCode)
		require.Equal(t, 422, w.open(t, "/proxy/billing/nul", "Countersign-Metadata", `{"a": "\u0000"}`).StatusCode)
	})
	t.Run("OpensATicketOnlyThroughTheAPI", func(t *testing.T) {
		require.Equal(t, "0", w.text(t, `SELECT count(*) FROM tickets`))
		id, _ := w.submitted(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/recorded"})
		w.state(t, id, "succeeded")
	})
	t.Run("ObeysTheKillSwitch", func(t *testing.T) {
		by := approvals.Actor{Kind: approvals.ActorPerson, Name: "olga"}
		require.NoError(t, auditlog.NoteServiceEvent(t.Context(), dbtest.PoolOf(t, w.url), dbtest.Signer(t), execution.CallsStream, execution.CallsHalted, by, nil))
		got := w.get(t, "/proxy/billing/halted")
		require.Equal(t, 503, got.status)
		require.Contains(t, string(got.body), "halted all calls")
	})
	t.Run("Counts", func(t *testing.T) {
		metrics := string(served{base: "http://" + w.operationsAddress(t)}.get(t, "/metrics").body)
		require.Contains(t, metrics, `countersign_access_calls_total{outcome="failed",rule="reads",upstream="flaky"} 1`)
		require.Contains(t, metrics, `countersign_access_calls_total{outcome="refused",rule="reads",upstream="slow"} 1`)
		require.Contains(t, metrics, `countersign_access_calls_total{outcome="responded",rule="search",upstream="billing"} 1`)
	})
	t.Run("Verifies", func(t *testing.T) {
		w.stop()
		require.Equal(t, 0, w.end(t, startLimit), w.stderr)
		require.Equal(t, "0", w.text(t, `SELECT count(*) FROM audit.access WHERE status IS NULL AND error IS NULL`))
		env, dir := servingEnv(w.url), t.TempDir()
		env["COUNTERSIGN_CONFIG"] = w.config
		bundle, key := filepath.Join(dir, "evidence.tar"), filepath.Join(dir, "log.pub")
		require.NoError(t, os.WriteFile(key, []byte(checkpointKey(t)), 0o600))
		r := command(t, env, "audit", "export", "--out", bundle)
		require.Equal(t, 0, r.code, r.stderr)
		r = command(t, env, "audit", "verify", bundle, "--key", key)
		require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)
		require.Contains(t, r.stdout.String(), w.text(t, `SELECT count(*) FROM audit.access`)+" access records are signed")
	})
}

func TestE2EAccessRulesAreCheckedAndExplained(t *testing.T) {
	t.Parallel()
	text := fmt.Sprintf(accessPolicy, hashOf("bot"), "https://billing.internal")
	explain := func(text string) string {
		r := command(t, servingEnv(""), "policy", "explain", "--config", write(t, "gate.yaml", text), "--caller", "ci", "billing", "GET", "/customers")
		return r.stdout.String() + r.stderr.String()
	}
	require.Contains(t, explain(text), "signed access record")
	for _, c := range []struct{ old, changed, want string }{
		{"methods: [GET, HEAD]", "methods: [GET, POST]", "only to GET and HEAD"},
		{"methods: [GET, HEAD]", "upstream: billing", "only to GET and HEAD"},
		{"record: access", "record: access, budget: {calls: 5, per: 1h}", "a budget counts tickets"},
		{"action: allow", "action: deny", "only to rules with action: allow"},
	} {
		require.Contains(t, explain(strings.Replace(text, c.old, c.changed, 1)), c.want)
	}
}
