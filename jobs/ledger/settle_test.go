package ledger_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

// A cancelled round returns before Postgres ends its session, which holds the lock until then.
func TestE2ESettleSignsAfterAnInterruptedRound(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addEvents(1)
	require.NoError(t, w.signer.Round(t.Context()))
	for n := range int64(40) {
		after := time.Duration(n) * 100 * time.Microsecond
		w.write()
		_, _ = w.integrator.Round(within(t, after))
		require.NoError(t, w.integrator.Settle(t.Context()))
		_ = w.signer.Round(within(t, after))
		require.NoError(t, w.signer.Settle(t.Context()))
		require.Equal(t, n+2, w.last().Size, "cut off after %s", after)
	}
}

func TestSettleFailsWithoutTheLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write()
	other, err := dbtest.PoolOf(t, w.url).Begin(t.Context())
	require.NoError(t, err)
	defer other.Rollback(t.Context()) //nolint:errcheck // a test's
	_, err = other.Exec(t.Context(), `SELECT pg_advisory_xact_lock(hashtextextended(turn, 0)) FROM unnest(ARRAY['countersign/log', 'countersign/log-signer']) turn`)
	require.NoError(t, err)

	require.Error(t, w.integrator.Settle(within(t, 200*time.Millisecond)))
	require.Error(t, w.signer.Settle(within(t, 200*time.Millisecond)))
	_, err = w.integrator.Round(t.Context())
	require.NoError(t, err, "a round comes again anyway")
	require.NoError(t, w.signer.Round(t.Context()))
}

// write writes an event that is not in the log yet.
func (w *world) write() {
	w.t.Helper()
	require.NoError(w.t, w.store.NoteServiceEvent(w.t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker}, nil))
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestE2ESettleGetsPastDeadConnections(t *testing.T) {
	t.Parallel()
	w := signedTwice(t)
	w.exec(promoted)
	w.exec(`SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`)
	require.NoError(t, w.signer.Settle(t.Context()))
	require.NoError(t, w.newSigner(w.log, w.path).Round(t.Context()), "a later process needs no witness")
}
