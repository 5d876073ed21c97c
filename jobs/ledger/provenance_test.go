package ledger_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/jobs/ledger"
)

// signedTwice returns a log with two checkpoints.
func signedTwice(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	for range 2 {
		w.addEvents(1)
		require.NoError(t, w.signer.Round(t.Context()))
	}
	return w
}

func TestE2EALoadedDumpStopsCallsButAnUpgradeDoesNot(t *testing.T) {
	t.Parallel()
	const (
		otherServer = `UPDATE audit_status SET timeline = '1/00000001/' || 'audit_status'::regclass::oid || '/1.5'`
		reload      = `; UPDATE audit_checkpoints SET note = note`
	)
	for name, c := range map[string]struct {
		sql   string
		stops bool
	}{
		"pg_upgrade":             {otherServer, false},
		"load":                   {`UPDATE audit_status SET timeline = regexp_replace(timeline, '\d+(/[^/]*)$', '1\1')`, true},
		"load with the same OID": {otherServer + reload, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := signedTwice(t)
			w.exec(c.sql)
			err := w.newSigner(w.log, "").Round(t.Context())
			if !c.stops {
				require.NoError(t, err)
				return
			}
			require.ErrorAs(t, err, new(*ledger.Doubt))
			require.ErrorContains(t, err, "loaded from a dump")
		})
	}
}

func TestE2EANewReplicaCannotVouchForARestartedDatabase(t *testing.T) {
	t.Parallel()
	w := signedTwice(t)
	w.exec(`UPDATE audit_status SET timeline = regexp_replace(timeline, '[^/]*$', '0')`)
	replica := w.newSigner(w.log, filepath.Join(t.TempDir(), "checkpoints"))
	for range 2 {
		require.ErrorContains(t, replica.Round(t.Context()), "must be compared")
	}
	require.NoError(t, w.signer.Round(t.Context()))
	require.NoError(t, replica.Round(t.Context()))
}
