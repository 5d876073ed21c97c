package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/invariants"
	"countersign/db/slackstate"
	"countersign/db/tickets"
)

func TestE2EBatchesAreChecked(t *testing.T) {
	t.Parallel()
	w := setup(t)
	first, second := w.submitWithGrants(), w.submitWithGrants()
	for _, id := range []string{first, second} {
		ticket, err := w.store.Ticket(t.Context(), tickets.Ref{ID: id})
		require.NoError(t, err)
		require.NoError(t, w.store.JoinBatches(t.Context(), []slackstate.BatchCard{{
			Card: slackstate.NewCard{TicketID: id, Channel: "C1", Digest: ticket.Digest}, Key: "key",
			Post: slackstate.Post{Name: id, TicketID: id, Kind: slackstate.PostCard, Destination: "C1", Priority: 2},
		}}))
	}
	w.sign()
	require.Empty(t, w.check(time.Hour).Findings)

	w.sql(`UPDATE cards SET channel = 'C2' WHERE ticket_id = $1`, second)
	require.Equal(t, []invariants.Finding{{Promise: audit.Unapproved, Ticket: second, Detail: "it is in a batch that it may not be in"}}, w.check(time.Hour).Findings)

	w.sql(`DELETE FROM slack_outbox WHERE ticket_id = $1`, first)
	require.Contains(t, w.check(time.Hour).Findings, invariants.Finding{Promise: invariants.Lost, Ticket: second, Detail: "it waits in a batch that has no Slack message"})
}
