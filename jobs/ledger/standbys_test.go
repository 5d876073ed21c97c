package ledger_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/jobs/ledger"
)

func TestE2EALostAsynchronousStandbyStillStopsCallsOnANewTimeline(t *testing.T) {
	t.Parallel()
	primary, err := dbtest.StartCluster(t.Context(), silent)
	require.NoError(t, err)
	t.Cleanup(func() { _ = primary.Stop(context.Background()) })
	w := newWorld(t)
	w.url = primary.URL().Reveal()
	_, _, err = pg.Migrate(t.Context(), w.url)
	require.NoError(t, err)
	w.connect()
	require.NoError(t, w.signer.Certify(t.Context()))
	await := func(safety string) {
		dbtest.Eventually(t, "the server is "+safety, func() bool {
			found, err := w.log.Failover(t.Context())
			return err == nil && string(found.Standbys) == safety
		})
		w.addEvents(1)
		require.NoError(t, w.signer.Round(t.Context()))
	}

	await("unknown")
	w.exec(promoted)
	require.NoError(t, w.signer.Round(t.Context()), "a managed service goes on")

	standby, err := primary.Standby(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = standby.Stop(context.Background()) })
	await("unsafe")
	require.NoError(t, standby.Stop(t.Context()))
	await("unknown")
	w.exec(promoted)
	require.ErrorAs(t, w.signer.Round(t.Context()), new(*ledger.Doubt))

	w.continueOn(newMachine(t))
	require.NoError(t, w.signer.Round(t.Context()))
}
