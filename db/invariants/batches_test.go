package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db"
	"countersign/db/invariants"
)

func TestE2EBatchesAreChecked(t *testing.T) {
	t.Parallel()
	w := setup(t)
	first, second := w.submitWithGrants(), w.submitWithGrants()
	for _, id := range []string{first, second} {
		ticket, err := w.store.Ticket(t.Context(), db.Ref{ID: id})
		require.NoError(t, err)
		require.NoError(t, w.store.JoinBatches(t.Context(), []db.BatchCard{{
			Card: db.NewCard{TicketID: id, Channel: "C1", Digest: ticket.Digest}, Key: "key",
			Post: db.Post{Name: id, TicketID: id, Kind: db.PostCard, Destination: "C1", Priority: 2},
		}}))
	}
	w.sign()
	require.Empty(t, w.check(time.Hour).Findings)

	w.sql(`UPDATE cards SET channel = 'C2' WHERE ticket_id = $1`, second)
	require.Equal(t, []invariants.Finding{{Promise: audit.Unapproved, Ticket: second, Detail: "it is in a batch that it may not be in"}}, w.check(time.Hour).Findings)

	w.sql(`DELETE FROM slack_outbox WHERE ticket_id = $1`, first)
	require.Contains(t, w.check(time.Hour).Findings, invariants.Finding{Promise: invariants.Lost, Ticket: second, Detail: "it waits in a batch that has no Slack message"})
}
