package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
)

// While a new configuration is handed out, a ticket may be of one that this process has yet to take over.
func TestStaleProcessDoesNotReportAChangedUpstream(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ticket := f.submit(t, plan(stage(1)))
	ticket.Plan.PolicyDigest, ticket.Plan.UpstreamDigest = "new", "moved"
	require.False(t, f.store.Moved(ticket, "as it was"), "who has not said what it has does not know")
	here := db.Process{ID: db.NewProcessID(), Host: "here", Config: "old"}
	require.NoError(t, f.store.ReportProcess(t.Context(), here))
	require.NoError(t, f.store.LookAtLog(t.Context()))
	require.True(t, f.store.Moved(ticket, "as it was"))
	require.False(t, f.store.Moved(ticket, "moved"))
	super := superuser(t, f.url)
	exec(t, super, `INSERT INTO processes (id, host, pid, version, works, config, config_at) VALUES ($2, 'there', 1, '1', true, 'new', $1)`, time.Now().Add(time.Minute), db.NewProcessID()) //nolint:forbidigo // later than here
	require.NoError(t, f.store.LookAtLog(t.Context()))
	require.False(t, f.store.Moved(ticket, "as it was"), "others know better")
	ticket.Plan.PolicyDigest = "older"
	require.True(t, f.store.Moved(ticket, "as it was"))
	ticket.State = approvals.Succeeded
	require.False(t, f.store.Moved(ticket, "as it was"), "nobody is asked any more")
}
