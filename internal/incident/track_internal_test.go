package incident

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	start = time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)
	fault = Incident{Kind: CredentialRejected, Subject: "billing", Since: start}
)

func TestEachChannelHearsOfAnIncidentOnce(t *testing.T) {
	t.Parallel()
	list := []Incident{fault}
	require.Equal(t, []Change{{Tracked: Tracked{Incident: fault, ToldAt: start}}}, Track(nil, list, "", start))

	tracked := []Tracked{{ID: "1", Incident: fault}}
	told := Track(tracked, list, "#alerts", start)
	require.Equal(t, []string{"#alerts"}, told[0].Tell, "a process with another configuration saw it first")
	tracked[0] = told[0].Tracked
	require.Empty(t, Track(tracked, list, "#alerts", start))
	require.Empty(t, Track(tracked, list, "", start))

	tracked[0].MissingSince = start
	ended := Track(tracked, nil, "", start.Add(quiet))[0]
	require.Equal(t, []any{true, []string{"#alerts"}}, []any{ended.Ended, ended.Tell})
	id, hasEnded := OfPost(ended.PostName("#alerts"))
	require.Equal(t, []any{"1", true}, []any{id, hasEnded})
}

func TestIncidentEndsOnlyIfItStaysAway(t *testing.T) {
	t.Parallel()
	missing := Track([]Tracked{{ID: "1", Incident: fault}}, nil, "", start)[0]
	require.False(t, missing.Ended)
	tracked := []Tracked{missing.Tracked}
	require.Empty(t, Track(tracked, nil, "", start.Add(quiet/2)))
	require.Equal(t, []Change{{Tracked: Tracked{ID: "1", Incident: fault}}}, Track(tracked, []Incident{fault}, "", start.Add(quiet)))

	tracked[0].EarlierEnds = flappingEnds
	require.Empty(t, Track(tracked, nil, "", start.Add(quiet)))
	require.True(t, Track(tracked, nil, "", start.Add(flappingQuiet))[0].Ended)
}
