package cli

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/jobs/ledger"
)

// pair is a primary and a standby that streams from it. A service is given the address of both, and so finds
// whichever takes writes.
type pair struct {
	primary  *dbtest.Cluster
	old      *pgx.Conn // to the standby
	both     string
	promoted string
}

func newPair(t *testing.T) pair {
	t.Helper()
	var p pair
	var err error
	p.primary, err = dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.primary.Stop(context.Background()) })
	_, _, err = pg.Migrate(t.Context(), p.primary.URL().Reveal())
	require.NoError(t, err)
	standby, err := p.primary.Standby(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = standby.Stop(context.Background()) })
	p.promoted = standby.URL().Reveal()
	u, err := url.Parse(p.primary.URL().Reveal())
	require.NoError(t, err)
	other, err := url.Parse(p.promoted)
	require.NoError(t, err)
	u.Host += "," + other.Host
	query := u.Query()
	query.Set("target_session_attrs", "read-write")
	u.RawQuery = query.Encode()
	p.both = u.String()
	p.old, err = pgx.Connect(t.Context(), p.promoted)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.old.Close(context.Background()) })
	return p
}

// ask reads one value from the standby.
func ask[T any](t *testing.T, p pair, question string) (answer T) {
	t.Helper()
	require.NoError(t, p.old.QueryRow(t.Context(), question).Scan(&answer), question)
	return answer
}

// leaveBehind has the standby hear no more of the primary.
func (p pair) leaveBehind(t *testing.T) {
	t.Helper()
	for _, statement := range []string{`ALTER SYSTEM SET primary_conninfo = ''`, `SELECT pg_reload_conf()`} {
		_, err := p.old.Exec(t.Context(), statement)
		require.NoError(t, err)
	}
	dbtest.Eventually(t, "nothing is received", func() bool { return ask[int](t, p, `SELECT count(*) FROM pg_stat_wal_receiver`) == 0 })
}

// TestE2EPromotedStandbyBehindACheckpointMakesNoCalls under a service that runs: it still takes a
// call for approved that was made long ago, which is not made again when a person lets the log go on either.
func TestE2EPromotedStandbyBehindACheckpointMakesNoCalls(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	file := filepath.Join(t.TempDir(), "checkpoints.txt")
	config, p := publishing(t, settings{upstream: up}, file), newPair(t)
	call := map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"}
	first := serve(t, p.both, config) // it signs the log, on a server that was never restored
	first.stop()
	require.Equal(t, 0, first.end(t, startLimit), first.stderr)
	front := serve(t, p.both, config, "--no-workers")
	made := front.submit(t, call)
	dbtest.Eventually(t, "the standby has the ticket", func() bool { return ask[int](t, p, `SELECT count(*) FROM tickets`) == 1 })
	front.stop()
	require.Equal(t, 0, front.end(t, startLimit), front.stderr)
	p.leaveBehind(t)

	s := serve(t, p.both, config)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.stderr)
		}
	})
	arrival(t, calls, "the upstream call")
	s.state(t, made, "succeeded")
	known := ask[int64](t, p, `SELECT (SELECT count(*) FROM audit_events) + (SELECT count(*) FROM service_events)`)
	dbtest.Eventually(t, "a checkpoint of it is published", func() bool {
		last, _, err := ledger.NewFile(file).Last(logKey(t))
		require.NoError(t, err)
		return last.Size > known
	})
	require.NoError(t, p.primary.Stop(t.Context()))
	require.True(t, ask[bool](t, p, `SELECT pg_promote()`))

	dbtest.Eventually(t, "it is seen", func() bool { return bytes.Contains(s.get(t, "/readyz").body, []byte(`"audit_log":"held"`)) })
	dbtest.Eventually(t, "the call is not made again", func() bool { return strings.Contains(s.stderr.String(), "a call is not made") })
	require.Equal(t, "approved", ask[string](t, p, `SELECT state FROM tickets`))
	wanted := s.submit(t, call)
	require.Empty(t, calls)

	r := launch(t, servingEnv(p.promoted), "audit", "continue", "--config", config, "--reason", "the primary is lost")
	require.Equal(t, 0, r.end(t, startLimit), r.stderr)
	require.Contains(t, r.stdout.String(), "1 call that was approved earlier may already have been sent")
	arrival(t, calls, "the call that came afterwards")
	s.state(t, wanted, "succeeded")
	s.state(t, made, "outcome_unknown")
	require.Empty(t, calls)
	require.Contains(t, string(s.get(t, "/readyz").body), `"audit_log":"ok"`)
}
