// Package absence has the rules for the absences that people enter themselves: which days they may enter, and whose absence
// and delegate a stored name stands for. Package approvals decides what an absence means for a ticket.
package absence

import (
	"errors"
	"fmt"
	"time"

	"countersign/approvals"
)

// The service events that record a change. Their stream is StreamPrefix and the stored name of the person's Slack account.
const (
	StreamPrefix = "absence/"
	TypeEntered  = "absence.entered"
	TypeEnded    = "absence.ended"
)

const (
	// MaxDays bounds the days of one absence.
	MaxDays = 90
	// maxYearsAhead bounds the first day, to catch a mistyped year.
	maxYearsAhead = 2
)

// Dates are the days of an absence. The zero value means none.
type Dates struct {
	// First and Last both count. They look like 2027-07-05.
	First string `json:"first_day"`
	Last  string `json:"last_day"`
	// From is the start of the first day in the person's time zone, or the time of entry if that is later. Until is the end
	// of the last day.
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

// Change is the data of an event. After [TypeEnded], it has the dates that no longer apply.
type Change struct {
	Dates
	// Delegate is the person whom the configuration named at that time, or "".
	Delegate string `json:"delegate,omitempty"`
	// Replaces has the earlier dates of an absence that was changed.
	Replaces *Dates `json:"replaces,omitempty"`
}

// Event is a recorded change.
type Event struct {
	Change
	At    time.Time
	Ended bool
}

// Update is a person's request to enter, change or end their absence.
type Update struct {
	// Account is the stored name of their Slack account, and Inbound is the key of their Slack request.
	Account, Inbound string
	By               approvals.Actor
	// Delegate is the name of their delegate, or "". Told has the Slack users who get a message about a change.
	Delegate string
	Told     []string
	// Decide returns the dates that replace the current ones. Zero means no absence.
	Decide func(current Dates, now time.Time) (Dates, error)
}

// Ahead reports whether the absence has not ended at a time.
func (d Dates) Ahead(now time.Time) bool { return now.Before(d.Until) }

// Begun reports whether the person is away at a time.
func (d Dates) Begun(now time.Time) bool { return d.Ahead(now) && !now.Before(d.From) }

// Absence returns the dates as the directory has them.
func (d Dates) Absence() approvals.Absence { return approvals.Absence{From: d.From, Until: d.Until} }

// Enter returns the absence that replaces current. Its error is a sentence for the person.
func Enter(current Dates, first, last string, zone *time.Location, now time.Time) (Dates, error) {
	firstDay, firstErr := time.Parse(time.DateOnly, first)
	lastDay, lastErr := time.Parse(time.DateOnly, last)
	if firstErr != nil || lastErr != nil {
		return Dates{}, errors.New("choose the first day and the last day")
	}
	dayBack := lastDay.AddDate(0, 0, 1)
	out := Dates{First: first, Last: last, From: startOf(firstDay, zone), Until: startOf(dayBack, zone)}
	switch days := dayBack.Sub(firstDay) / (24 * time.Hour); {
	case days < 1:
		return Dates{}, errors.New("the last day is before the first")
	case !out.Ahead(now):
		return Dates{}, errors.New("the last day has passed in your time zone, " + zone.String())
	case firstDay.After(now.AddDate(maxYearsAhead, 0, 0)):
		return Dates{}, fmt.Errorf("the first day is more than %d years ahead; check the year", maxYearsAhead)
	case days > MaxDays:
		return Dates{}, fmt.Errorf("an absence can have at most %d days, and this one has %d; for a longer one, ask an operator", MaxDays, days)
	}
	// An absence is never backdated, because it decides which votes were given under it.
	if out.From.Before(now) {
		out.From = now.UTC().Truncate(time.Microsecond)
		if current.Begun(now) {
			out.From = current.From
		}
	}
	return out, nil
}

// startOf returns the first instant of a day in a time zone. Some zones skip midnight when summer time begins.
func startOf(day time.Time, zone *time.Location) time.Time {
	start := time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
	if start.Day() != day.Day() {
		_, start = start.ZoneBounds()
	}
	return start.UTC()
}
