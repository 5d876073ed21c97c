package jobs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/jobstest"
)

func TestNotificationJobsNeedSlackOrMail(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Runner()
	const notifications = `SELECT count(*) FROM river_job WHERE queue IN ('notify', 'update_card')`
	w.approved(jobstest.Call{})
	before := w.Number(notifications)
	require.NotZero(t, before)

	w.Reload(func(s *jobstest.Shape) { s.Swap = []string{"slack: {bot_token", "# slack: {bot_token"} })
	w.approved(jobstest.Call{})
	require.Equal(t, before, w.Number(notifications))
	require.Equal(t, 2, w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`))
}
