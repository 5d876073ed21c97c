package incident

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// observations has the calls of the tests by name. Those in capitals are approved, and have ended.
var observations = map[string]Observation{
	"OK":     {Approved: true, Ended: true, Success: true},
	"404":    {Approved: true, Ended: true},
	"R401":   {Approved: true, Cause: Rejected, Status: 401, Path: "write"},
	"F401":   {Approved: true, Ended: true, Cause: Rejected, Status: 401, Path: "write"},
	"F403":   {Approved: true, Ended: true, Cause: Forbidden, Status: 403, Path: "a"},
	"LAST":   {Approved: true, Ended: true, Cause: RateLimited, WaitedSince: start},
	"F502":   {Approved: true, Ended: true, InDoubt: true, Cause: ServerError, Status: 502},
	"UNSENT": {Approved: true, Ended: true, Unsent: true, Cause: Unreachable},
	"a200":   {Path: "a", Success: true},
	"b200":   {Path: "b", Success: true},
	"a401":   {Path: "a", Cause: Rejected, Status: 401},
	"b401":   {Path: "b", Cause: Rejected, Status: 401},
	"a403":   {Path: "a", Cause: Forbidden, Status: 403},
	"b403":   {Path: "b", Cause: Forbidden, Status: 403},
	"a503":   {Path: "a", Cause: ServerError, Status: 503},
	"lost":   {Allowed: 1, Cause: Rejected, Ended: true},
	"doubt":  {Allowed: 1, Cause: ServerError, Ended: true, InDoubt: true},
}

// after applies calls that follow each other by ten seconds.
func after(r Record, calls string) (_ Record, now time.Time) {
	now = start
	for name := range strings.FieldsSeq(calls) {
		s := observations[name]
		s.Began, s.At = now, now.Add(time.Second)
		now = now.Add(10 * time.Second)
		r = r.After(s).At(now)
	}
	return r, now
}

func TestUpstreamIncidentFollowsTheEvidence(t *testing.T) {
	t.Parallel()
	for calls, want := range map[string]Kind{
		"F502 F403":                     "",
		"F502 F403 404 F502":            "",
		"F502 F403 OK F502":             "",
		"F502 a200 F403 a200 F502":      UpstreamFailing,
		"a503 a503 a503":                "",
		"UNSENT":                        UpstreamFailing,
		"UNSENT 404 a200":               UpstreamFailing,
		"UNSENT a503 a200":              "",
		"UNSENT a403 a200":              UpstreamFailing,
		"UNSENT a503 F403 a200":         UpstreamFailing,
		"F403 F403 F403 a200":           UpstreamFailing,
		"F403 F403 F403 b403 b200":      "",
		"F403 F403 F403 b403 b200 F403": UpstreamFailing,
		"LAST":                          UpstreamFailing,
		"F403 OK LAST":                  "",
		"UNSENT R401":                   CredentialRejected,
		"R401 F502":                     CredentialRejected,
		"R401 F403 404 a200 a503 a200":  CredentialRejected,
		"R401 a401 a200":                "",
		"R401 F502 OK":                  "",
		"a401 a401":                     "",
		"a401 b200 b401":                "",
		"a401 b401":                     CredentialRejected,
		"a401 b401 a200":                "",
	} {
		r, _ := after(Record{}, calls)
		require.Equal(t, want != "", r.Open, calls)
		if r.Open {
			require.Equal(t, want, r.Incident.Kind, calls)
		}
	}
}

func TestSuccessThatBeganBeforeTheFailureIsNoRecovery(t *testing.T) {
	t.Parallel()
	r, now := after(Record{}, "R401")
	require.True(t, r.After(Observation{Approved: true, Success: true, Began: start, At: now}).Open)
}

func TestIncidentClosesAfterAQuietHour(t *testing.T) {
	t.Parallel()
	r, now := after(Record{Upstream: "billing"}, "F502 F502 F502 F403")
	now = now.Add(2 * time.Hour)
	r = r.With(Waits{Count: 1}, now).With(Waits{}, now).With(Waits{}, now.Add(closeAfter-time.Second))
	require.True(t, r.Open)
	r = r.With(Waits{}, now.Add(closeAfter))
	require.False(t, r.Open || r.Active())
	require.Regexp(t, "^no recovery of upstream billing was seen.*1 approved call was lost, and 3 more ended in doubt$", r.Incident.Words().Ended)
}

func TestShortIncidentIsAnnouncedOnlyIfItIsSevere(t *testing.T) {
	t.Parallel()
	r, now := after(Record{}, "R401")
	require.False(t, r.Tracks(r.OpenedAt.Add(time.Second)))
	require.True(t, r.Tracks(now))
	r, now = after(Record{}, "R401 OK")
	require.False(t, r.Tracks(now))
	r, now = after(Record{}, "F502 F502 F502 OK")
	require.True(t, r.Tracks(now))
	r.LastEnd = now
	require.False(t, r.Tracks(now))
}

func TestFailureBeforeTheEndIsAnnouncedContinuesTheIncident(t *testing.T) {
	t.Parallel()
	r, _ := after(Record{}, "UNSENT OK")
	r.Announced = true
	again := observations["F502"]
	again.At = start.Add(time.Minute)
	r = r.After(again)
	require.True(t, r.Open)
	require.Equal(t, Losses{Lost: 1, InDoubt: 1}, r.Incident.Losses)
	require.Zero(t, r.Incident.RecoveredAt)
}

func TestFurtherDoubtsAreToldOnceAMinute(t *testing.T) {
	t.Parallel()
	first := Incident{Kind: CallsInDoubt, Subject: "billing", Since: start, LastAt: start, Doubts: &[]Doubt{{"a", start}}}
	tracked := []Tracked{Track(nil, []Incident{first}, "#alerts", start)[0].Tracked}
	require.Empty(t, Track(tracked, []Incident{first}, "#alerts", start.Add(time.Hour)))
	more := first
	more.LastAt = start.Add(time.Second)
	more.Doubts = &[]Doubt{{"a", start}, {"b", more.LastAt}}
	require.Empty(t, Track(tracked, []Incident{more}, "#alerts", start.Add(tellEvery-time.Second)))
	told := Track(tracked, []Incident{more}, "#alerts", start.Add(tellEvery))[0]
	require.Equal(t, []any{"b", []string{"#alerts"}}, []any{strings.Join(doubtIDs(told.Incident), ", "), told.Tell})
	require.Empty(t, Track([]Tracked{told.Tracked}, []Incident{more}, "#alerts", start.Add(time.Hour)))
}

func TestSuccessKeepsTheLostCallsOfAnUnannouncedIncident(t *testing.T) {
	t.Parallel()
	r, now := after(Record{}, "F401 OK F401 F401 OK F401 OK F401 F401 OK")
	require.True(t, r.Tracks(now))
	require.Equal(t, Losses{Lost: 6}, r.Incident.Losses)
	r.LastEnd = now
	require.False(t, r.Tracks(now))
}

func TestIncidentCountsEveryCallThatItCost(t *testing.T) {
	t.Parallel()
	for calls, want := range map[string]string{
		"R401 OK":                  "No approved call was lost because of this",
		"R401 lost lost OK":        "2 allowed calls failed",
		"lost lost R401 lost OK":   "3 allowed calls failed",
		"lost a200 R401 OK lost":   "No approved call was lost because of this",
		"F401 doubt lost OK":       "1 approved call was lost. 2 allowed calls failed, of which 1 may have taken effect",
		"F502 doubt a200 R401 OK":  "1 approved call ended in doubt. 1 allowed call failed, of which 1 may have taken effect",
		"F502 404 R401 OK":         "1 approved call ended in doubt, and no other was lost",
		"F502 OK doubt OK R401 OK": "No approved call was lost because of this",
	} {
		r, _ := after(Record{}, calls)
		require.True(t, strings.HasSuffix(r.Incident.Words().Ended, "UTC. "+want), "%s: %s", calls, r.Incident.Words().Ended)
	}
	r, _ := after(Record{}, "lost doubt lost lost")
	require.False(t, r.Open, "counting begins no incident")
}

func TestLossThatIsReportedAfterTheRecoveryStillCounts(t *testing.T) {
	t.Parallel()
	r, _ := after(Record{}, "R401 R401 OK")
	r.Announced = true
	during := start.Add(5 * time.Second)
	r = r.After(Observation{Allowed: 14, Cause: Rejected, At: during}).Lose(Observation{Ticket: "expired", At: during})
	require.Equal(t, Losses{Lost: 1, Allowed: 14}, r.Incident.Losses)
	require.False(t, r.Open)
}

func TestOldFailureOfAnAllowedCallBelongsToNoIncident(t *testing.T) {
	t.Parallel()
	r, now := after(Record{}, "lost")
	rejected := observations["R401"]
	rejected.At = now.Add(closeAfter)
	require.Zero(t, r.After(rejected).Incident.Losses)
}
