package register

import (
	"slices"
	"time"
)

// FormerNames returns the names from which the person with some stored names was renamed. Another person may have had them
// too, so check each use with [View.Acted].
func (v *View) FormerNames(names []string) (former []string) {
	if v == nil || len(names) == 0 {
		return nil
	}
	for _, l := range v.Listings {
		if !l.Until.IsZero() && slices.Contains(names, v.RenamedTo(l.Name, l.Until.Add(-time.Microsecond))) {
			former = append(former, l.Name)
		}
	}
	return former
}

// Acted reports whether the person who has some stored names now is the one who acted under a stored name at a time.
func (v *View) Acted(names []string, stored string, at time.Time) bool {
	if slices.Contains(names, stored) && !v.PassedOn(stored, at) {
		return true
	}
	return slices.Contains(names, v.RenamedTo(stored, at))
}
