package db_test

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals/absence"
	"countersign/db"
	"countersign/db/slackstate"
)

// absenceUpdate returns a stored Slack request of eve, whose name is request. Zero days end her absence.
func (f fixture) absenceUpdate(t *testing.T, request string, days int) absence.Update {
	t.Helper()
	key := fmt.Sprintf("%x", sha256.Sum256([]byte(request)))
	_, err := f.store.TakeInbound(t.Context(), slackstate.Inbound{Key: key, Kind: "interaction", Transport: "http", Body: []byte("{}")})
	require.NoError(t, err)
	return absence.Update{
		Account: "slack:U0EVE", Inbound: key, By: operatorOf("eve"), Delegate: "fay", Told: []string{"U0EVE", "U0FAY"},
		Decide: func(current absence.Dates, now time.Time) (absence.Dates, error) {
			if days == 0 {
				return absence.Dates{}, nil
			}
			return absence.Enter(current, now.Format(time.DateOnly), now.AddDate(0, 0, days).Format(time.DateOnly), time.UTC, now)
		},
	}
}

func (f fixture) updateAbsence(t *testing.T, request string, days int) {
	t.Helper()
	changed, err := f.store.UpdateAbsence(t.Context(), f.absenceUpdate(t, request, days))
	require.NoError(t, err)
	require.True(t, changed)
}

func absencesIn(t *testing.T, s *db.Store) map[string]absence.Dates {
	t.Helper()
	all, err := s.Absences(t.Context())
	require.NoError(t, err)
	return all
}

func TestForgedAbsenceDoesNotCount(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	f.updateAbsence(t, "enter", 3)
	exec(t, super, `CREATE TEMP TABLE kept AS SELECT * FROM absences`)
	const putBack = `DELETE FROM absences; INSERT INTO absences SELECT * FROM kept`
	for _, edit := range []string{
		`id = 'slack:U0ANA'`, `ends_at = ends_at + interval '1 day'`, `starts_at = starts_at - interval '1 day'`, `last_day = last_day + 1`,
		`ends_at = 'infinity'`, `seal = NULL`,
	} {
		require.Contains(t, absencesIn(t, f.store), "slack:U0EVE")
		exec(t, super, `UPDATE absences SET `+edit)
		require.Empty(t, absencesIn(t, f.store), edit)
		exec(t, super, putBack)
	}

	f.updateAbsence(t, "back", 0)
	exec(t, super, putBack)
	require.Empty(t, absencesIn(t, f.store), "a copy of an absence that has ended")
	f.updateAbsence(t, "enter again", 5)
	require.Len(t, absencesIn(t, f.store), 1)
}

func TestRetriedRequestChangesAnAbsenceOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.updateAbsence(t, "enter", 3)
	f.updateAbsence(t, "back", 0)
	_, err := f.store.UpdateAbsence(t.Context(), f.absenceUpdate(t, "enter", 3))
	require.ErrorIs(t, err, slackstate.ErrTaken)
	changed, err := f.store.UpdateAbsence(t.Context(), f.absenceUpdate(t, "back again", 0))
	require.NoError(t, err)
	require.False(t, changed)

	require.Empty(t, absencesIn(t, f.store))
	var events, posts int
	const count = `SELECT (SELECT count(*) FROM service_events WHERE stream = 'absence/slack:U0EVE'), (SELECT count(*) FROM slack_outbox)`
	require.NoError(t, superuser(t, f.url).QueryRow(t.Context(), count).Scan(&events, &posts))
	require.Equal(t, []int{2, 4}, []int{events, posts})
}
