package jobs_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNotificationJobsNeedSlackOrMail(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.runner()
	const notifications = `SELECT count(*) FROM river_job WHERE queue IN ('notify', 'update_card')`
	w.approved(call{})
	before := w.number(notifications)
	require.NotZero(t, before)

	w.reload(func(s *shape) { s.swap = []string{"slack: {bot_token", "# slack: {bot_token"} })
	w.approved(call{})
	require.Equal(t, before, w.number(notifications))
	require.Equal(t, 2, w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`))
}
