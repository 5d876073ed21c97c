package absence_test

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/absence"
)

var now = time.Date(2027, 3, 1, 20, 0, 0, 0, time.UTC)

func enter(t *testing.T, current absence.Dates, first, last, zone string) (absence.Dates, error) {
	t.Helper()
	location, err := time.LoadLocation(zone)
	require.NoError(t, err)
	return absence.Enter(current, first, last, location, now)
}

func TestBothDaysCountInThePersonsZone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ first, last, zone, from, until string }{
		{"2027-07-05", "2027-07-05", "Asia/Tokyo", "2027-07-04T15:00:00Z", "2027-07-05T15:00:00Z"},
		{"2027-03-13", "2027-03-14", "America/New_York", "2027-03-13T05:00:00Z", "2027-03-15T04:00:00Z"},
		{"2027-09-05", "2027-09-05", "America/Santiago", "2027-09-05T04:00:00Z", "2027-09-06T03:00:00Z"}, // it has no midnight
		{"2027-04-01", "2027-06-29", "UTC", "2027-04-01T00:00:00Z", "2027-06-30T00:00:00Z"},
		{"2027-02-20", "2027-03-01", "America/Los_Angeles", "2027-03-01T20:00:00Z", "2027-03-02T08:00:00Z"},
	} {
		got, err := enter(t, absence.Dates{}, c.first, c.last, c.zone)
		require.NoError(t, err, c)
		require.Equal(t, c.from+" "+c.until, got.From.Format(time.RFC3339)+" "+got.Until.Format(time.RFC3339), c)
	}
}

func TestWrongDaysAreRefused(t *testing.T) {
	t.Parallel()
	for want, days := range map[string][2]string{
		"before the first": {"2027-07-06", "2027-07-05"},
		"has passed":       {"2027-03-01", "2027-03-01"},
		"this one has 91":  {"2027-04-01", "2027-06-30"},
		"check the year":   {"9999-12-31", "9999-12-31"},
		"choose the first": {"", "2027-02-30"},
	} {
		_, err := enter(t, absence.Dates{}, days[0], days[1], "Asia/Tokyo")
		require.ErrorContains(t, err, want)
	}
}

func TestExtendedAbsenceKeepsItsStart(t *testing.T) {
	t.Parallel()
	current := absence.Dates{First: "2027-03-01", Last: "2027-03-02", From: now.Add(-time.Hour), Until: now.Add(28 * time.Hour)}
	got, err := enter(t, current, "2027-03-01", "2027-03-09", "UTC")
	require.NoError(t, err)
	require.Equal(t, current.From, got.From)
}

func TestAbsenceAndDelegateFollowAnAccount(t *testing.T) {
	t.Parallel()
	dir := approvals.Directory{People: map[string]approvals.Person{
		"nia": {Name: "nia", Slack: "U0MAIN", Accounts: []string{"U03NIA"}}, "fay": {Name: "fay", Slack: "U0FAY"},
	}}
	require.Equal(t, map[string]string{"nia": "fay", "slack:U0SAM": "fay"}, absence.Delegates(dir, map[string]string{"U03NIA": "fay", "U0SAM": "fay", "U0FAY": "fay"}))
	require.Equal(t, "eve", absence.Delegates(dir, map[string]string{"U03NIA": "fay", "nia": "eve"})["nia"])

	stored := map[string]approvals.Absence{"slack:U03NIA": {Until: now}}
	require.Equal(t, map[string]approvals.Absence{"nia": {Until: now}}, absence.ByPerson(dir, stored))
	require.Equal(t, "slack:U03NIA", absence.AccountOf(dir, "nia", stored))
	require.Equal(t, "slack:U0FAY", absence.AccountOf(dir, "fay", stored))
}

func TestCaveatsSayWhyNoOneMayDecide(t *testing.T) {
	t.Parallel()
	dates := absence.Dates{From: now, Until: now.Add(48 * time.Hour)}
	dir := approvals.Directory{
		Delegates: map[string]string{"max": "eve", "eve": "max", "bo": "max"},
		Managers:  map[string][]string{"eve": {"max"}},
		Entered:   map[string]approvals.Absence{"eve": dates.Absence(), "bo": dates.Absence()},
		Away:      map[string]approvals.Absence{"max": {Until: now.Add(time.Hour), Delegate: "fay"}},
	}
	got := dates.Caveats(dir, "max", "max", now)
	require.Len(t, got, 4)
	require.Contains(t, got[0], "You have an absence in the configuration, until 1 March 2027, 21:00 UTC, with fay")
	require.Contains(t, got[1], "eve is away for some of that time too")
	require.Contains(t, got[2], "eve cannot approve their own requests")
	require.Contains(t, got[3], "You stand in for bo")
	require.Contains(t, dates.Caveats(dir, "max", "eve", now)[1], "You are away")
	require.Equal(t, got[:1], absence.Dates{}.Caveats(dir, "max", "max", now), "after I'm back")
}
