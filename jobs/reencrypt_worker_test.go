package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/keys"
	"countersign/db/tickets"
	"countersign/internal/envelope"
	"countersign/jobs"
	"countersign/test/jobstest"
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
	require.NoError(t, w.Store.CheckKeys(t.Context()), "the start")
	var ids []string
	for range 1200 { // more than one transaction encrypts
		ids = append(ids, w.Submit(jobstest.Call{Quiet: true}).ID)
	}
	before, err := dbtest.Entries(t.Context(), w.Store, ids[0])
	require.NoError(t, err)
	next := rotated(t)
	changed, err := w.Store.TakeKeys(t.Context(), next)
	require.NoError(t, err)
	require.True(t, changed)
	soon := func(c *jobs.Config) { c.KeysEvery, c.KeysSettled = 20*time.Millisecond, time.Millisecond }
	w.Run(soon)
	w.second(soon, func(c *jobs.Config) { _, err := c.Store.TakeKeys(t.Context(), next); require.NoError(t, err) })
	dbtest.Eventually(t, "nothing needs the old key", func() bool {
		return w.Number(`SELECT count(*) FROM encryption_keys`) == 1 && w.Number(`SELECT count(*) FROM service_events WHERE type = 'encryption.finished'`) > 0
	})
	keys, older, err := keys.StillUnder(t.Context(), w.Pool, next)
	require.NoError(t, err)
	require.Zero(t, keys+older)
	require.EqualValues(t, len(ids), w.Number(`SELECT rewrapped FROM encryption_keys`), "each once, whoever did it")
	after, err := dbtest.Entries(t.Context(), w.Store, ids[0])
	require.NoError(t, err)
	require.Equal(t, before, after, "no event was touched")
	x, err := w.Store.Ticket(t.Context(), tickets.Ref{ID: ids[0]})
	require.NoError(t, err)
	require.False(t, x.Call.Key.IsZero())
}

func TestReencryptionWaitsWhileAProcessUsesTheOldKey(t *testing.T) {
	t.Parallel()
	w := setup(t)
	require.NoError(t, w.Store.CheckKeys(t.Context()))
	w.Submit(jobstest.Call{Quiet: true})
	_, err := w.Store.TakeKeys(t.Context(), rotated(t))
	require.NoError(t, err)
	due, err := w.Store.ReencryptionDue(t.Context(), time.Hour)
	require.NoError(t, err)
	require.False(t, due, "it was used a moment ago")
	due, err = w.Store.ReencryptionDue(t.Context(), 0)
	require.NoError(t, err)
	require.True(t, due, "nobody uses it any more")
}
