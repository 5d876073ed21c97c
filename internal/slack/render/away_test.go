package render_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals/absence"
	"countersign/internal/slack/render"
)

func TestAbsenceIsShownAlikeEverywhere(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 7, 1, 9, 0, 0, 0, time.UTC)
	dates, err := absence.Enter(absence.Dates{}, "2027-07-05", "2027-07-16", time.UTC, now)
	require.NoError(t, err)
	dir := directory()
	dir.Delegates = map[string]string{"bo": "chen"}
	away := render.Away{Dates: dates, Person: "bo", Directory: dir, Now: now}
	event := absence.Event{Change: absence.Change{Dates: dates, Delegate: "chen"}, At: now}

	form, home := render.AwayModal(away), render.Home(render.HomeTab{Away: &away, Now: now})
	require.NoError(t, render.LintModal(form))
	golden(t, "modal_away", form)
	screens := []any{form.Blocks.BlockSet, home.Blocks.BlockSet, render.AwayOffer(away).Blocks}
	for _, forPerson := range []bool{true, false} {
		screens = append(screens, render.AbsenceChanged(event, "bo", dir, forPerson).Blocks)
	}
	for _, blocks := range screens {
		require.Contains(t, textsOf(t, blocks).all(), "from Monday, 5 July 2027 through Friday, 16 July 2027")
	}

	away.NoDelegate = "Ask an operator."
	require.Nil(t, render.AwayModal(away).Submit)
	require.Contains(t, textsOf(t, render.AwayModal(away).Blocks.BlockSet).all(), "has no effect")
}
