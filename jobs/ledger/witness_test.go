package ledger_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/jobs/ledger"
)

// promoted makes the database look as it does on a new timeline.
const promoted = `UPDATE audit_status SET timeline = regexp_replace(timeline, '/\w+/(\d+)/[^/]*$', '/000000FF/\1/1.5')`

func TestANewTimelineNeedsAProcessThatRanThrough(t *testing.T) {
	t.Parallel()
	w := signedTwice(t)
	w.exec(promoted)
	late := w.newSigner(w.log, w.path)
	for range 2 {
		late.Look(t.Context())
		require.ErrorContains(t, late.Round(t.Context()), "restore --in-place", "its file agrees with the database")
	}
	require.NoError(t, w.store.LookAtLog(t.Context()))
	require.EqualValues(t, "log_unseen", w.store.Hold())
	require.NoError(t, w.signer.Round(t.Context()))
	require.NoError(t, late.Round(t.Context()))
}

func TestALossAfterTheLastCheckpointStopsCallsOnce(t *testing.T) {
	t.Parallel()
	w := signedTwice(t)
	other := newMachine(t).start(w)
	w.addEvents(1)
	w.signer.Look(t.Context())
	other.Look(t.Context())
	w.exec(`SET session_replication_role = replica; DELETE FROM audit_leaves WHERE leaf_index = 2; RESET ALL;` + promoted)
	err := w.signer.Round(t.Context())
	require.ErrorAs(t, err, new(*ledger.Doubt))
	require.ErrorContains(t, err, "the log had 3 events")

	w.continueOn(newMachine(t))
	require.NoError(t, other.Round(t.Context()), "the stop has covered what it saw")
	require.NoError(t, w.signer.Round(t.Context()))
}
