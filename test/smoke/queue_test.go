package smoke_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/client"
	"countersign/db/dbtest"
	"countersign/policy"
	"countersign/test/harness"
)

const queueConfig = `
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY, publish: {file: "%s"}}
server: {listen: "%s"}
people: [{name: ana, key_sha256: "%s"}]
operators: [ana]
callers: [{name: bot, key_sha256: "%s", upstreams: [%s]}]
rules: [{name: ask, match: {}, execute_within: %s, stages: [{name: one, need: [{from: [ana], approvals: 1}]}]}]
upstreams:
%s`

// queue is two processes on one database, whose every call needs the approval of the operator.
type queue struct {
	tb               testing.TB
	dir, database    string
	keys             harness.Keys
	servers          [2]*harness.Server
	caller, operator *client.Client
}

func startQueue(tb testing.TB, binary, executeWithin, names, upstreams string) *queue {
	tb.Helper()
	keys, err := harness.NewKeys("queue")
	require.NoError(tb, err)
	q := &queue{tb: tb, dir: tb.TempDir(), database: emptyDatabase(tb), keys: keys}
	require.NoError(tb, harness.Migrate(tb.Context(), binary, q.database))
	callerKey, callerHash, err := policy.NewKey()
	require.NoError(tb, err)
	operatorKey, operatorHash, err := policy.NewPersonKey()
	require.NoError(tb, err)
	for i := range q.servers {
		addr, err := harness.FreeAddress(tb.Context())
		require.NoError(tb, err)
		file := filepath.Join(q.dir, fmt.Sprint(i, ".yaml"))
		config := fmt.Sprintf(queueConfig, file+".checkpoints", addr, operatorHash, callerHash, names, executeWithin, upstreams)
		require.NoError(tb, os.WriteFile(file, []byte(config), 0o600))
		q.servers[i] = &harness.Server{Name: fmt.Sprint("process ", i), Addr: addr, Binary: binary, Args: []string{"serve", "--config", file}, Env: q.env()}
		start(tb, q.servers[i])
	}
	q.caller, err = client.New(client.Config{BaseURL: "http://" + q.servers[0].Addr, Key: client.Secret(callerKey)})
	require.NoError(tb, err)
	q.operator, err = client.New(client.Config{BaseURL: "http://" + q.servers[1].Addr, Key: client.Secret(operatorKey)})
	require.NoError(tb, err)
	return q
}

// emptyDatabase returns the superuser's URL of a new database.
func emptyDatabase(tb testing.TB) string {
	tb.Helper()
	cluster, err := url.Parse(dbtest.ClusterURL(tb))
	require.NoError(tb, err)
	database, err := url.Parse(dbtest.Empty(tb))
	require.NoError(tb, err)
	cluster.Path = database.Path
	return cluster.String()
}

func (q *queue) env() []string {
	return append(q.keys.Env(), "DATABASE_URL="+q.database, "MIGRATE_DATABASE_URL="+q.database)
}

// run runs a command of the binary with the first process's configuration.
func (q *queue) run(args ...string) string {
	q.tb.Helper()
	env := append(q.env(), "COUNTERSIGN_CONFIG="+filepath.Join(q.dir, "0.yaml"))
	out, err := harness.Output(q.tb.Context(), q.dir, env, append([]string{q.servers[0].Binary}, args...)...)
	require.NoError(q.tb, err)
	return out
}

// approved submits a call and approves it.
func (q *queue) approved(call client.Call) (id string) {
	q.tb.Helper()
	t, err := q.caller.Submit(q.tb.Context(), call)
	require.NoError(q.tb, err)
	_, err = q.operator.Decide(q.tb.Context(), t.ID, client.Approve, t.Digest, 1, "")
	require.NoError(q.tb, err)
	return t.ID
}

// verify exports the audit log, and returns what the verifier says.
func (q *queue) verify() string {
	q.tb.Helper()
	key, err := audit.ParseSigner(q.keys.Checkpoint)
	require.NoError(q.tb, err)
	require.NoError(q.tb, os.WriteFile(filepath.Join(q.dir, "key.pub"), []byte(key.Public()), 0o600))
	q.run("audit", "export", "--out", "evidence.tar")
	return q.run("audit", "verify", "evidence.tar", "--key", "key.pub")
}
