package audit_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// --quick skips signatures, except on the events that account for missing entries.
func TestForgedRetentionCoversNoEntries(t *testing.T) {
	t.Parallel()
	for name, by := range map[string]*audit.Signer{"us": signer, "a thief": thief} {
		w := approvedWorld()
		r, err := audit.SealRecord(audit.Record{
			Stream: audit.Stream, Seq: 1, Prev: audit.Genesis(audit.Stream), Type: audit.TypeRetained, At: at,
			Actor: approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"},
		}, audit.Retained{Tickets: 3, Entries: [][2]int64{{0, int64(len(w.leaves) - 1)}}}, signer)
		require.NoError(t, err)
		w.tickets, w.events = nil, []audit.BundleEvent{{
			Stream: r.Stream, Seq: r.Seq, Type: r.Type, At: audit.BundleTime(r.At), Actor: r.Actor, Data: r.Data, Canon: r.Bytes,
			Prev: r.Prev[:], Hash: r.Hash[:], KeyID: r.KeyID, Signature: by.Sign(r.Bytes),
		}}
		w.leaves = append(w.leaves, logged{audit.BundleUnbound{Index: int64(len(w.leaves)), Stream: r.Stream, Seq: r.Seq}, r.Hash[:]})
		got := w.verify(t, audit.VerifyConfig{Quick: true})
		require.Equal(t, by == signer, got.OK(), "%s: %s", name, shown(got.Findings))
	}
}

// An event that cannot be parsed again would stop the log for good. The writer must get an error, so that its action
// does not happen.
func TestE2EOversizedRecordIsNotSealed(t *testing.T) {
	t.Parallel()
	_, err := audit.SealRecord(audit.Record{Stream: "audit", Seq: 1, Type: "audit.retained"}, strings.Repeat("x", 16<<20), signer)
	require.ErrorContains(t, err, "too long")
}
