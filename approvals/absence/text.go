package absence

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"countersign/approvals"
)

// Span puts the days into words, such as "from Monday, 5 July 2027 through Friday, 16 July 2027".
func (d Dates) Span() string {
	if d.First == d.Last {
		return "on " + spell(d.First)
	}
	return "from " + spell(d.First) + " through " + spell(d.Last)
}

// Describe puts the data of a service event into few words. It returns "" unless the event is about an absence.
func Describe(eventType string, data []byte) string {
	var c Change
	if eventType != TypeEntered && eventType != TypeEnded || json.Unmarshal(data, &c) != nil {
		return ""
	}
	return c.First + " through " + c.Last + ", delegate: " + cmp.Or(c.Delegate, "none")
}

func spell(day string) string {
	parsed, _ := time.Parse(time.DateOnly, day) // Enter has checked it
	return parsed.Format("Monday, 2 January 2006")
}

// Caveats says why a person's delegate may not decide in their place, or why the person is away although d is zero. Every
// screen that shows the absence adds these sentences. They address reader as "you".
func (d Dates) Caveats(dir approvals.Directory, person, reader string, now time.Time) (out []string) {
	say := func(who, toReader, toOthers string) string {
		if who == reader {
			return "You " + toReader
		}
		return dir.DisplayName(who) + " " + toOthers
	}
	delegate := dir.Delegates[person]
	if configured := dir.Away[person]; d.overlaps(configured) || !now.Before(configured.From) && now.Before(configured.Until) {
		text := say(person, "have", "has") + " an absence in the configuration, until " + configured.Until.UTC().Format("2 January 2006, 15:04 UTC")
		if configured.Delegate != "" {
			text += ", with " + configured.Delegate + " as the delegate"
		}
		out = append(out, text+". That one wins while it lasts, and only an operator can change it.")
	}
	if !d.Ahead(now) || delegate == "" {
		return out
	}
	if dir.Inactive[delegate] != "" {
		out = append(out, delegate+" is inactive and cannot decide. Ask an operator for another delegate.")
	}
	if dir.Delegates[delegate] != "" && d.overlaps(dir.Entered[delegate]) || d.overlaps(dir.Away[delegate]) {
		out = append(out, say(delegate, "are", "is")+" away for some of that time too, so requests that cannot wait for that vote are refused.")
	}
	if slices.Contains(dir.Managers[delegate], person) {
		out = append(out, say(delegate, "cannot approve your", "cannot approve their")+" own requests as the manager's delegate, so those may be refused meanwhile.")
	}
	for _, other := range d.placesHeldBy(dir, person) {
		if other != delegate {
			out = append(out, say(person, "stand", "stands")+" in for "+dir.DisplayName(other)+" for some of that time. That place is not handed on, so requests that cannot wait for that vote are refused.")
		}
	}
	return out
}

// placesHeldBy lists the people for whom a person would stand in on some of the days.
func (d Dates) placesHeldBy(dir approvals.Directory, person string) (out []string) {
	for other, configured := range dir.Away {
		if configured.Delegate == person && d.overlaps(configured) {
			out = append(out, other)
		}
	}
	for other, entered := range dir.Entered {
		if dir.Delegates[other] == person && d.overlaps(entered) {
			out = append(out, other)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (d Dates) overlaps(other approvals.Absence) bool {
	return other.From.Before(d.Until) && d.From.Before(other.Until)
}

// Remaining returns the part of the days that is still ahead, or zero.
func (d Dates) Remaining(now time.Time) approvals.Absence {
	switch {
	case !d.Ahead(now):
		return approvals.Absence{}
	case d.Begun(now):
		return approvals.Absence{From: now, Until: d.Until}
	}
	return approvals.Absence{From: d.From, Until: d.Until}
}
