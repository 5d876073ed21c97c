package history_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/history"
	"countersign/db/reports"
)

// second returns a time. Second 0 is the zero time.
func second(n int) time.Time { return time.Time{}.Add(time.Duration(n) * time.Second) }

func reload(at int, process, version string) reports.ConfigEvent {
	return reports.ConfigEvent{At: second(at), Type: audit.TypeConfigReloaded, Data: reports.ConfigEventData{Process: process, Version: version, Policy: "same"}}
}

func start(at int, process, version, databaseCopy string, lastActive, restoreStop int) reports.ConfigEvent {
	e := reload(at, process, version)
	e.Type, e.Data.Database = audit.TypeConfigLoaded, &auditlog.DatabaseState{Copy: databaseCopy, LastActive: second(lastActive), RestoreStop: second(restoreStop)}
	return e
}

func unload(at int, process string, lastSeen int) reports.ConfigEvent {
	return reports.ConfigEvent{At: second(at), Type: audit.TypeConfigUnloaded, Data: reports.ConfigEventData{Process: process, LastSeen: second(lastSeen)}}
}

func TestTimeline(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// events follow the start of process p with version a, at second 2.
		events []reports.ConfigEvent
		// want has the version at each second from 3 on: ? if it is lost, and - if no process ran.
		want string
	}{
		"RollingReload":          {[]reports.ConfigEvent{reload(3, "p", "a"), reload(4, "q", "b"), reload(5, "p", "b"), unload(6, "q", 0)}, "abbbb"},
		"RollingBack":            {[]reports.ConfigEvent{reload(3, "p", "a"), reload(4, "q", "b"), unload(6, "q", 0), unload(7, "p", 0)}, "abba-"},
		"KilledProcess":          {[]reports.ConfigEvent{reload(3, "p", "a"), reload(4, "q", "b"), unload(40, "q", 6)}, "abbaa"},
		"SilentProcessReturns":   {[]reports.ConfigEvent{reload(3, "p", "a"), unload(6, "p", 4), reload(7, "p", "a")}, "a---a"},
		"EventsWithoutAProcess":  {[]reports.ConfigEvent{reload(3, "", "a"), reload(4, "", "b"), reload(6, "p", "c"), unload(7, "p", 0)}, "abbc-"},
		"PostgresRestarts":       {[]reports.ConfigEvent{start(6, "p", "a", "two", 4, 0)}, "aaaaa"},
		"Restore":                {[]reports.ConfigEvent{start(7, "q", "b", "two", 4, 6)}, "a???b"},
		"RestoreIsToldLate":      {[]reports.ConfigEvent{start(6, "q", "b", "two", 4, 0), start(8, "r", "b", "two", 8, 7)}, "a??bbb"},
		"RestartAfterARestore":   {[]reports.ConfigEvent{start(5, "q", "b", "two", 3, 4), start(7, "q", "b", "three", 6, 4)}, "??bbb"},
		"TwoRestores":            {[]reports.ConfigEvent{start(5, "q", "b", "two", 3, 4), start(8, "r", "c", "three", 6, 7)}, "??b??c"},
		"ProcessesStartTogether": {[]reports.ConfigEvent{start(7, "q", "b", "two", 6, 5), start(8, "r", "b", "two", 4, 5)}, "a???b"},
		"ActiveAfterAHeartbeat":  {[]reports.ConfigEvent{unload(7, "p", 3), start(7, "q", "b", "two", 5, 6)}, "aa??b"},
		"StopInTheSameCopy":      {[]reports.ConfigEvent{unload(4, "p", 0), start(7, "q", "b", "one", 4, 6)}, "a???b"},
		"EndedProcessStaysEnded": {[]reports.ConfigEvent{start(6, "q", "b", "two", 4, 5), unload(7, "q", 0)}, "a??b-"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timeline := history.NewTimeline(append([]reports.ConfigEvent{start(2, "p", "a", "one", 0, 0)}, c.events...))
			var got strings.Builder
			for i := range len(c.want) {
				if p, found := timeline.At(second(3 + i)); found {
					got.WriteString(cmp.Or(p.Version, "?"))
				} else {
					got.WriteString("-")
				}
			}
			require.Equal(t, c.want, got.String())
		})
	}
}

func TestTicketHasNoVersionOfAProcessThatHadStopped(t *testing.T) {
	t.Parallel()
	timeline := history.NewTimeline([]reports.ConfigEvent{reload(1, "p", "a"), reload(2, "q", "b"), unload(4, "q", 0)})
	require.Equal(t, "b", timeline.Submitted("b", second(3)))
	require.Equal(t, "a", timeline.Submitted("b", second(5)))
	require.Empty(t, timeline.Submitted("", second(5)))
}
