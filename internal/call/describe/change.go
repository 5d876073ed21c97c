package describe

import (
	"cmp"
	"strings"

	"countersign/approvals"
	"countersign/internal/text/shorten"
)

// ChangeSides returns the old and the new value of a change, with words for one that is absent.
func ChangeSides(c approvals.FieldChange) (before, after string) {
	if strings.HasSuffix(c.Name, "]") && c.Old == "" {
		return "(added)", c.New
	}
	if strings.HasSuffix(c.Name, "]") && c.New == "" {
		return c.Old, "(removed)"
	}
	return cmp.Or(c.Old, "(not set)"), cmp.Or(c.New, "(left out)")
}

// ShortChange escapes the values of a change, and cuts them around their difference to room units in all. room must be at
// least 300.
func ShortChange(c approvals.FieldChange, room int) approvals.FieldChange {
	const least = 12
	for n := room; ; n = max(n*3/4, least) {
		before, after := shorten.Pair(c.Old, c.New, n)
		before, after = DataLine(before), DataLine(after)
		if Units(before+after) <= room || n == least {
			return approvals.FieldChange{Name: c.Name, Old: before, New: after}
		}
	}
}

// NotCompared says that a call changes fields which its shown preview cannot list. It returns "" otherwise.
func NotCompared(t approvals.Ticket) string {
	p := t.ShownPreview()
	setsFields := t.Call.Method == "PUT" || t.Call.Method == "PATCH"
	if p == nil || p.Error != "" || p.Compared || !setsFields {
		return ""
	}
	return "The body cannot be compared with the preview."
}
