package absence

import (
	"maps"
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

func spell(day string) string {
	parsed, _ := time.Parse(time.DateOnly, day) // Enter has checked it
	return parsed.Format("Monday, 2 January 2006")
}

// Caveats says why a person's delegate may not decide in their place, or why the person is away although d is zero. Every
// screen that shows the absence adds these sentences.
func (d Dates) Caveats(dir approvals.Directory, person string, now time.Time) (out []string) {
	name, delegate := dir.DisplayName(person), dir.Delegates[person]
	if configured := dir.Away[person]; d.overlaps(configured) || !now.Before(configured.From) && now.Before(configured.Until) {
		text := "The configuration marks " + name + " as away until " + configured.Until.UTC().Format("2 January 2006, 15:04 UTC")
		if configured.Delegate != "" {
			text += ", with " + configured.Delegate + " as the delegate"
		}
		out = append(out, text+". That absence wins while it lasts, and only an operator can change it.")
	}
	if !d.Ahead(now) {
		return out
	}
	if dir.Inactive[delegate] != "" {
		out = append(out, delegate+" is inactive and cannot decide. Ask an operator for another delegate.")
	}
	if dir.Delegates[delegate] != "" && d.overlaps(dir.Entered[delegate]) || d.overlaps(dir.Away[delegate]) {
		out = append(out, delegate+" is away on some of those days too, so requests may have to wait.")
	}
	others := slices.AppendSeq(slices.Collect(maps.Keys(dir.Away)), maps.Keys(dir.Entered))
	slices.Sort(others)
	for _, other := range slices.Compact(others) {
		byConfiguration := dir.Away[other].Delegate == person && d.overlaps(dir.Away[other])
		byEntry := dir.Delegates[other] == person && d.overlaps(dir.Entered[other])
		if other != delegate && (byConfiguration || byEntry) {
			out = append(out, name+" stands in for "+dir.DisplayName(other)+" on some of those days. That place is not handed on, so its requests may have to wait.")
		}
	}
	return out
}

func (d Dates) overlaps(other approvals.Absence) bool {
	return other.From.Before(d.Until) && d.From.Before(other.Until)
}
