package approvals_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestCallbackVersionRisesAcrossRestoresOfOneBackup(t *testing.T) {
	t.Parallel()
	var last int64
	requireRise := func(tr approvals.Transition, err error) approvals.Ticket {
		t.Helper()
		require.NoError(t, err)
		var body struct{ Data struct{ Version int64 } }
		require.NoError(t, json.Unmarshal(payload(t, tr, nil), &body))
		require.Greater(t, body.Data.Version, last)
		last = body.Data.Version
		return tr.Ticket
	}
	backup := executing(t, nil)
	for restores := range 3 {
		now := after(3*time.Minute + time.Duration(restores)*time.Second)
		unknown := requireRise(backup.FinishExecution(1, worker, outcome(approvals.Unknown), now))
		requireRise(unknown.Resolve(person("bo"), true, "it is in the ledger", now))
	}
}
