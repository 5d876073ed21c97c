package mcp

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestReplacedCallIsNotToBeRetried(t *testing.T) {
	t.Parallel()
	open := approvals.Ticket{ID: "tkt_old", State: approvals.Pending}
	tr, err := open.Supersede(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, "tkt_new", time.Unix(1, 0))
	require.NoError(t, err)
	text := noResponseText(tr.Ticket, approvals.Directory{})
	require.Contains(t, text, "ana changed the call")
	require.Contains(t, text, `Do not retry it. To get the outcome of the new call, call wait_for_ticket with {"ticket": "tkt_new"}.`)
}
