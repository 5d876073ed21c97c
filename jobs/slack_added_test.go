package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/jobs"
	"countersign/notify"
)

func TestWaitingTicketGetsItsCardWhenSlackIsAdded(t *testing.T) {
	t.Parallel()
	w, space := setup(t), newWorkspace(t)
	id := w.submit(call{}).ID
	w.sql(`DELETE FROM river_job`) // a process without Slack inserts no notify job
	var planner *notify.Planner
	later := func(c *notify.PlannerConfig) { c.Now = func() time.Time { return wallClock().Add(time.Minute) } }
	w.run(w.withSlack(space.client(), later), func(c *jobs.Config) { planner, _ = c.Notifier.(*notify.Planner) })
	require.NotEmpty(t, space.awaitTitles("Approval needed")[0].Buttons)

	require.NoError(t, planner.PlanMissingCards(t.Context(), []approvals.Ticket{w.ticket(id)}))
	require.Equal(t, 1, w.number(`SELECT count(*) FROM slack_outbox WHERE ticket_id = $1`, id), "a later pass adds nothing")
}
