package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/test/harness"
)

// twoMachines sets up two folders with their own checkpoint files. The second machine stops before the recovery's target.
// A call that is approved at the target is sent after it. start and stop stand for systemctl.
const twoMachines = `set -o pipefail
touch serve.log
home=$PWD
trap 'kill $(jobs -p) 2> /dev/null || true; cat $home/*/serve.log' EXIT
on() { cd "$home/$1"; URL=http://${!1}; }
ready() { curl -fs --retry 120 --retry-delay 1 --retry-connrefused "$URL/readyz"; }
start() { countersign serve --listen "${URL#http://}" "$@" >> serve.log 2>&1 & echo $! > pid; ready; }
stop() { if test -e pid; then kill "$(cat pid)"; wait "$(cat pid)"; rm pid; fi; }
await() { for _ in $(seq 600); do if curl -s "$URL$1" -H "Authorization: Bearer $(cat keys/caller.key)" | grep "$2"; then return; fi; sleep 0.2; done; false; }
submit() {
  curl -fsS "$URL/v1/tickets" -H "Authorization: Bearer $(cat keys/caller.key)" -H "Idempotency-Key: $1" \
    -H 'Content-Type: application/json' -d '{"upstream": "shop", "method": "GET", "path": "/'$1'"}' | grep -o 'tkt_[0-9a-z]*' | sed -n 1p
}
countersign init --dir one --upstream "shop=$UPSTREAM" --database-name shop --listen "$one"
unset MIGRATE_DATABASE_URL
cd one; ` + allowReads + `cd ..
cp -a one two
on one; start
on two; start; stop
on one; await "/v1/tickets/$(submit first)" '"state":"succeeded"'; stop
start --no-workers; ticket=$(submit once); stop
curl -fsS "$PLATFORM/target"
start; await "/v1/tickets/$ticket" '"state":"succeeded"'
`

// TestE2ERecoveryPageRecoversToAPointInTime runs the page's steps on two machines, around a real recovery from WAL.
func TestE2ERecoveryPageRecoversToAPointInTime(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	admin, platform := recoverablePostgres(t)
	stopping, starting := pageCode(t, "recovery.md", "stopping"), pageCode(t, "recovery.md", "starting")
	code := twoMachines + "on one\n" + stopping + "on two\n" + stopping + `curl -fsS "$PLATFORM/recover"
on two
` + starting + `await /readyz '"calls":"log_unseen"'
await "/v1/tickets/$ticket" '"may_have_been_made":true'
until grep 'run countersign restore --in-place' serve.log; do sleep 0.2; done
` + pageCode(t, "recovery.md", "telling") + `await /readyz '"calls":"log_held"'
on one
` + starting + `await /readyz '"calls":"log_held"'
tail -n 5 data/checkpoints.txt > "$home/auditor.txt"
on two
` + pageCode(t, "recovery.md", "continuing") + `await "/v1/tickets/$ticket" '"state":"outcome_unknown"'
for machine in one two; do on $machine; await "/v1/tickets/$(submit $machine)" '"state":"succeeded"'; done
for machine in one two; do on $machine; stop; done
countersign doctor --deep --only database
countersign audit export --out evidence.tar
countersign audit verify evidence.tar --key keys/checkpoint.pub --checkpoint "$home/auditor.txt" --checkpoint data/checkpoints.txt
`
	shell, out := unprivilegedShell(t, code), &buffer{}
	shell.Stdout, shell.Stderr = out, out
	shell.Env = append(shell.Env, "UPSTREAM="+up, "PLATFORM="+platform, "MIGRATE_DATABASE_URL="+admin, "one="+unusedAddress(t), "two="+unusedAddress(t))
	require.NoError(t, shell.Run(), "%s", out)
	require.Len(t, calls, 4, "no call was sent twice: %s", out)
}

// TestE2ERunningServiceNoticesARecovery stops nothing. The test holds the signer's lock, so the database returns to a
// time after the last checkpoint that was signed.
func TestE2ERunningServiceNoticesARecovery(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	database, platform := recoverablePostgres(t)
	_, _, err := pg.Migrate(t.Context(), database)
	require.NoError(t, err)
	ask := func(step string) {
		resp, err := http.Get(platform + step) //nolint:noctx // a server of the test
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
	}
	s := serve(t, database, publishing(t, settings{upstream: up}, filepath.Join(t.TempDir(), "checkpoints.txt")))
	s.state(t, s.submit(t, allowedRead), "succeeded")
	signer, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	t.Cleanup(func() { _ = signer.Close(context.WithoutCancel(t.Context())) })
	_, err = signer.Exec(t.Context(), `SELECT pg_advisory_lock(hashtextextended('countersign/log-signer', 0))`)
	require.NoError(t, err)
	ask("/target")
	s.state(t, s.submit(t, allowedRead), "succeeded")
	pool := dbtest.PoolOf(t, database)
	for range 2 { // the service has looked at the log before it adds the second event
		s.state(t, s.submit(t, allowedRead), "succeeded")
		dbtest.Eventually(t, "the events are in the log", func() (done bool) {
			return pool.QueryRow(t.Context(), `SELECT NOT EXISTS (SELECT FROM audit_pending)`).Scan(&done) == nil && done
		})
	}
	ask("/recover")
	dbtest.Eventually(t, "calls stop", func() bool { return strings.Contains(string(s.get(t, "/readyz").body), `"calls":"log_held"`) })
	require.Contains(t, s.stderr.String(), "the database no longer has them all")
	require.Len(t, calls, 4)
}

// recoverablePostgres starts a server behind a fixed address. A request to the platform's /target marks a point in time,
// and /recover replaces the server with a recovery to that point.
func recoverablePostgres(t *testing.T) (admin, platform string) {
	t.Helper()
	live, backup := readableDir(t), readableDir(t)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // the log is verified after the test's own context has ended
	t.Cleanup(cancel)
	server, err := embedded.Start(ctx, harness.PostgresConfig(live))
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Stop(context.WithoutCancel(ctx)) })
	runSQL(t, server.URL.Reveal(), `ALTER SYSTEM SET wal_keep_size = '1GB'`)
	runSQL(t, server.URL.Reveal(), `SELECT pg_reload_conf()`)
	base, err := dbtest.StartStandby(ctx, server, harness.PostgresConfig(backup))
	require.NoError(t, err)
	require.NoError(t, base.Stop(ctx))
	u, err := url.Parse(server.URL.Reveal())
	require.NoError(t, err)
	proxy, err := dbtest.NewProxy(ctx, u.Host)
	require.NoError(t, err)

	steps := map[string]func() error{
		"/target": func() error {
			conn, err := pgx.Connect(ctx, server.URL.Reveal())
			if err != nil {
				return err
			}
			_, err = conn.Exec(ctx, `SELECT pg_create_restore_point('target')`)
			return errors.Join(err, conn.Close(ctx))
		},
		"/recover": func() error {
			if err := server.Stop(ctx); err != nil {
				return err
			}
			recovered, err := harness.Recover(ctx, backup, live, "target")
			if err != nil {
				return err
			}
			server = recovered
			to, err := url.Parse(server.URL.Reveal())
			if err == nil {
				proxy.LeadTo(to.Host)
			}
			return err
		},
	}
	handler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := steps[r.URL.Path](); err != nil {
			t.Error(fmt.Errorf("%s: %w", r.URL.Path, err))
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(handler.Close)
	return strings.Replace(server.URL.Reveal(), u.Host, proxy.Addr, 1), handler.URL
}
