package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/db/dbtest"
	"countersign/envelope"
	"countersign/jobs"
)

// rotated is the keyset of the tests with another key in front.
func rotated(t *testing.T) *envelope.Box {
	t.Helper()
	keyset, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	box, err := envelope.New(keyset)
	require.NoError(t, err)
	return box
}

func TestE2ERotationReencryptsAllTicketKeys(t *testing.T) {
	t.Parallel()
	w := setup(t)
	require.NoError(t, w.store.CheckKeys(t.Context()), "the start")
	var ids []string
	for range 1200 { // more than one transaction encrypts
		ids = append(ids, w.submit(call{quiet: true}).ID)
	}
	before, err := w.store.Entries(t.Context(), db.Ref{ID: ids[0]})
	require.NoError(t, err)
	next := rotated(t)
	changed, err := w.store.TakeKeys(t.Context(), next)
	require.NoError(t, err)
	require.True(t, changed)
	soon := func(c *jobs.Config) { c.KeysEvery, c.KeysSettled = 20*time.Millisecond, time.Millisecond }
	w.run(soon)
	w.second(soon, func(c *jobs.Config) { _, err := c.Store.TakeKeys(t.Context(), next); require.NoError(t, err) })
	dbtest.Eventually(t, "nothing needs the old key", func() bool {
		return w.number(`SELECT count(*) FROM encryption_keys`) == 1 && w.number(`SELECT count(*) FROM service_events WHERE type = 'encryption.finished'`) > 0
	})
	keys, older, err := db.StillUnder(t.Context(), w.pool, next)
	require.NoError(t, err)
	require.Zero(t, keys+older)
	require.EqualValues(t, len(ids), w.number(`SELECT rewrapped FROM encryption_keys`), "each once, whoever did it")
	after, err := w.store.Entries(t.Context(), db.Ref{ID: ids[0]})
	require.NoError(t, err)
	require.Equal(t, before, after, "no event was touched")
	x, err := w.store.Ticket(t.Context(), db.Ref{ID: ids[0]})
	require.NoError(t, err)
	require.False(t, x.Call.Key.IsZero())
}

func TestReencryptionWaitsWhileAProcessUsesTheOldKey(t *testing.T) {
	t.Parallel()
	w := setup(t)
	require.NoError(t, w.store.CheckKeys(t.Context()))
	w.submit(call{quiet: true})
	_, err := w.store.TakeKeys(t.Context(), rotated(t))
	require.NoError(t, err)
	due, err := w.store.ReencryptionDue(t.Context(), time.Hour)
	require.NoError(t, err)
	require.False(t, due, "it was used a moment ago")
	due, err = w.store.ReencryptionDue(t.Context(), 0)
	require.NoError(t, err)
	require.True(t, due, "nobody uses it any more")
}
