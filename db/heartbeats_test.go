package db_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/db/execution"
)

func beatOf(t *testing.T, s *db.Store, worker string) execution.Beat {
	t.Helper()
	beats, err := s.Heartbeats(t.Context())
	require.NoError(t, err)
	i := slices.IndexFunc(beats, func(b execution.Beat) bool { return b.Worker == worker })
	require.NotEqual(t, -1, i, "%s is not among %v", worker, beats)
	return beats[i]
}

func dismiss(t *testing.T, s *db.Store, last execution.Beat) bool {
	t.Helper()
	dismissed, err := s.Dismiss(t.Context(), last)
	require.NoError(t, err)
	return dismissed
}

func TestWorkerWithANewHeartbeatIsNotDismissed(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.Heartbeat(t.Context(), "w1"))
	require.NoError(t, f.store.Heartbeat(t.Context(), "w2"))
	past(t, f)(`UPDATE workers SET heartbeat_at = now() - interval '49 hours'`)
	old := beatOf(t, f.store, "w1")
	require.Equal(t, 49*time.Hour, old.Age.Truncate(time.Hour))

	require.NoError(t, f.store.Heartbeat(t.Context(), "w1"))
	require.False(t, dismiss(t, f.store, old))
	latest := beatOf(t, f.store, "w1")
	require.True(t, dismiss(t, f.store, latest))
	require.False(t, dismiss(t, f.store, latest), "by a second sweeper")
	require.Equal(t, old.At, beatOf(t, f.store, "w2").At, "nobody else is")
}
