package smoke_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/policy"
	"countersign/test/harness"
)

const (
	// quietFor lets every loop find that it has nothing to do.
	quietFor = 5 * time.Second
	// busyMachine is added to each limit. A loop that overlooks its work runs only after a minute.
	busyMachine = 8 * time.Second
)

const idleConfig = `
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY, publish: {file: "%s"}}
server: {listen: "%s"}
people: [{name: ana, key_sha256: %s}]
operators: [ana]
callers: [{name: bot, key_sha256: %s, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "%s", timeout: 1m}]
rules:
  - {name: brief, match: {upstream: billing, methods: [DELETE]}, expires_in: 3s, stages: [{name: one, need: [{from: [ana], approvals: 1}]}]}
  - {name: reads, match: {upstream: billing, methods: [GET]}, action: allow}
`

// twoProcesses are two processes of the service on one database, with the default periods.
type twoProcesses struct {
	servers   [2]*harness.Server
	configs   [2]string
	db        *pgx.Conn
	callerKey string
	caller    *client.Client // of the first process
	operator  *client.Client // likewise
	hung      atomic.Int32   // calls to /hang
}

func startTwo(t *testing.T) *twoProcesses {
	t.Helper()
	p := &twoProcesses{}
	dir, binary := build(t)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hang" {
			p.hung.Add(1)
			<-r.Context().Done()
		}
	}))
	t.Cleanup(upstream.Close)
	keys, err := harness.NewKeys("idle")
	require.NoError(t, err)
	callerKey, callerHash, err := policy.NewKey()
	require.NoError(t, err)
	operatorKey, operatorHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	url := dbtest.Database(t)
	for i := range p.servers {
		addr, err := harness.FreeAddress(t.Context())
		require.NoError(t, err)
		p.configs[i] = filepath.Join(dir, fmt.Sprint(i, ".yaml"))
		file := filepath.Join(dir, fmt.Sprint(i, ".checkpoints"))
		config := fmt.Sprintf(idleConfig, file, addr, operatorHash, callerHash, upstream.URL)
		require.NoError(t, os.WriteFile(p.configs[i], []byte(config), 0o600))
		p.servers[i] = &harness.Server{
			Name: fmt.Sprint("process ", i), Addr: addr, Binary: binary,
			Args: []string{"serve", "--config", p.configs[i]}, Env: append(keys.Env(), "DATABASE_URL="+url),
		}
		start(t, p.servers[i])
	}
	p.db, err = pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.db.Close(context.Background()) })
	p.callerKey = callerKey
	p.caller, err = client.New(client.Config{BaseURL: "http://" + p.servers[0].Addr, Key: client.Secret(callerKey)})
	require.NoError(t, err)
	p.operator, err = client.New(client.Config{BaseURL: "http://" + p.servers[0].Addr, Key: client.Secret(operatorKey)})
	require.NoError(t, err)
	return p
}

// holds returns a function that evaluates an SQL condition.
func (p *twoProcesses) holds(t *testing.T, condition string, args ...any) func() bool {
	t.Helper()
	return func() (holds bool) {
		require.NoError(t, p.db.QueryRow(t.Context(), `SELECT `+condition, args...).Scan(&holds))
		return holds
	}
}

// reports returns a function that tells whether the second process gives this reason for stopping calls.
func (p *twoProcesses) reports(t *testing.T, hold string) func() bool {
	t.Helper()
	return func() bool {
		return fetch[struct{ Calls string }](t, "http://"+p.servers[1].Addr+"/readyz", nil).Calls == hold
	}
}

// within requires a condition to hold within a limit from the manual.
func within(t *testing.T, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), limit+busyMachine)
	defer cancel()
	require.NoError(t, harness.Until(ctx, func() (bool, error) { return holds(), nil }), what)
	t.Logf("%s after %s", what, time.Since(began).Round(10*time.Millisecond))
}

func TestE2ETwoIdleProcessesReactInTime(t *testing.T) {
	t.Parallel()
	p, ctx := startTwo(t), t.Context()
	const hasState = `(SELECT state = $2 FROM tickets WHERE id = $1)`

	time.Sleep(quietFor)
	brief, err := p.caller.Submit(ctx, client.Call{Upstream: "billing", Method: "DELETE", Path: "/a", Justification: "a timer"})
	require.NoError(t, err)
	within(t, 4*time.Second, "a ticket with a timer of 3 s expired", p.holds(t, hasState, brief.ID, "expired"))

	time.Sleep(quietFor)
	require.NoError(t, p.operator.Halt(ctx, "a test"))
	within(t, time.Second, "the other process reported the halt", p.reports(t, "halted"))
	read, err := p.caller.Submit(ctx, client.Call{Upstream: "billing", Method: "GET", Path: "/a"})
	require.NoError(t, err)
	time.Sleep(quietFor)
	require.True(t, p.holds(t, hasState, read.ID, "approved")())
	require.NoError(t, p.operator.Resume(ctx, "a test"))
	within(t, time.Second, "the call was sent after the halt", p.holds(t, hasState, read.ID, "succeeded"))

	time.Sleep(quietFor)
	for _, config := range p.configs {
		changed := readFile(t, config) + "  - {name: new, match: {upstream: billing, methods: [PUT]}, action: deny}\n"
		require.NoError(t, os.WriteFile(config, []byte(changed), 0o600))
	}
	within(t, 4*time.Second, "both processes reloaded", p.holds(t, `count(*) = 2 FROM processes WHERE config_at > started_at + interval '10 s'`))

	time.Sleep(quietFor)
	go func() { // the process that opens an allowed call also sends it
		_, _, _ = send(ctx, "GET", "http://"+p.servers[0].Addr+"/proxy/billing/hang", "", "Authorization", "Bearer "+p.callerKey) //nolint:bodyclose // send closes it
	}()
	dbtest.Eventually(t, "the call arrives", func() bool { return p.hung.Load() == 1 })
	p.servers[0].Kill()
	within(t, 11*time.Second, "the dead worker's call was taken over", p.holds(t, `EXISTS (SELECT FROM tickets WHERE state = 'outcome_unknown')`))
	require.EqualValues(t, 1, p.hung.Load())

	time.Sleep(quietFor)
	require.NoError(t, p.servers[0].Start(ctx))
	time.Sleep(quietFor)
	_, err = p.db.Exec(ctx, `SET session_replication_role = replica;
		DELETE FROM audit_checkpoints WHERE size > (SELECT min(size) FROM audit_checkpoints)`)
	require.NoError(t, err)
	within(t, 3*time.Second, "a database that lost checkpoints stopped calls", p.reports(t, "log_held"))
}
