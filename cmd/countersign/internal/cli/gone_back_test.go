package cli

import (
	"bytes"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/auditcheck"
)

// copiedFolder copies init's data directory while a call waits, and then has that call sent.
const copiedFolder = `set -o pipefail
start() { countersign serve "$@" >> serve.log 2>&1 & curl -fs --retry 120 --retry-delay 1 --retry-connrefused "$URL/readyz"; }
stop() { kill $!; wait $!; }
await() { for _ in $(seq 600); do if curl -s "$URL$1" -H "Authorization: Bearer $(cat keys/caller.key)" | grep "$2"; then return; fi; sleep 0.2; done; false; }
countersign init --upstream "shop=$UPSTREAM" --listen "${URL#http://}"
` + allowReads + `start; stop
eval "$BEFORE"
start --no-workers
ticket=$(curl -fsS "$URL/v1/tickets" -H "Authorization: Bearer $(cat keys/caller.key)" -H "Idempotency-Key: once" \
  -H 'Content-Type: application/json' -d '{"upstream": "shop", "method": "GET", "path": "/once"}' | grep -o 'tkt_[0-9a-z]*' | sed -n 1p)
stop
cp -a data copy
start; await "/v1/tickets/$ticket" '"state":"succeeded"'; stop
`

func TestE2ECopyOfTheDataDirectoryStopsCalls(t *testing.T) {
	t.Parallel()
	const asIn0120 = `mv data-checkpoints/checkpoints.txt data/
sed -i 's|^audit:|&\n  publish: {file: data/checkpoints.txt}|' countersign.yaml
countersign check --strict 2>&1 | grep "new checkpoints go to $PWD/data-checkpoints/checkpoints.txt"
start; stop`
	for name, c := range map[string]struct{ before, lost, calls string }{
		"NewFolder":        {lost: "data", calls: "log_held"},
		"FolderOf0.12.0":   {before: asIn0120, lost: "data", calls: "log_held"},
		"OnAnotherMachine": {before: asIn0120, lost: "data data-checkpoints", calls: "log_unseen"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			up, calls := recorder(t, http.StatusOK)
			shell, out := unprivilegedShell(t, copiedFolder+"rm -r "+c.lost+`; mv copy data
start; await /readyz '"calls":"`+c.calls+`"'
countersign audit continue --reason "a copy was put back"
await "/v1/tickets/$ticket" '"state":"outcome_unknown"'; stop`), &buffer{}
			shell.Stdout, shell.Stderr = out, out
			shell.Env = append(shell.Env, "UPSTREAM="+up, "URL=http://"+unusedAddress(t), "BEFORE="+c.before)
			require.NoError(t, shell.Run(), "%s", out)
			require.Len(t, calls, 1)
		})
	}
}

func TestExternalDatabaseGetsACheckpointFile(t *testing.T) {
	t.Parallel()
	config := settings{upstream: nowhere}.file(t)
	stopService(t, serve(t, dbtest.Database(t), config).running)
	file := filepath.Join(filepath.Dir(config), "data", "checkpoints.txt")
	fails(t, servingEnv(dbtest.Empty(t)), file+" has its checkpoints", "migrate", "--config", config)
}

// The standby has everything that this process saw, as if another process had sent a call and was lost with the primary.
func TestE2EFailoverToAnAsynchronousStandbyStopsCalls(t *testing.T) {
	t.Parallel()
	auditcheck.Exempt(t, "its primary is gone")
	up, calls := recorder(t, http.StatusOK)
	config, p := settings{upstream: up, hold: "1s", more: "  - {name: notes, match: {path: /notes}, action: allow}\n"}.file(t), newPair(t)
	s := serve(t, p.both, config)
	call := map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"}
	s.state(t, s.submit(t, call), "succeeded")
	arrival(t, calls, "the call before the failover")
	require.NoError(t, p.primary.Stop(t.Context()))
	require.True(t, ask[bool](t, p, `SELECT pg_promote()`))

	dbtest.Eventually(t, "calls are stopped", func() bool { return bytes.Contains(s.get(t, "/readyz").body, []byte(`"calls":"log_held"`)) })
	require.Contains(t, s.stderr.String(), "no standby is synchronous")
	later := s.submit(t, call)
	require.Contains(t, string(s.do(t, http.MethodPost, "/proxy/billing/notes", []byte("{}")).body), "it may have been sent then")
	require.Empty(t, calls)
	succeeds(t, servingEnv(p.promoted), "audit", "continue", "--config", config, "--reason", "a failover")
	s.state(t, later, "succeeded")
}
