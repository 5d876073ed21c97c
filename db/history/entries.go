package history

import (
	"context"
	"encoding/json"
	"iter"
	"slices"

	"countersign/db/reports"
)

// Entry is a version that came into force, compared with the last known one before it, or a time that a restore lost.
type Entry struct {
	Period
	Revision string
	Changes  []Change
	// Deleted is set if the version's settings are not stored.
	Deleted bool
	// Note says why the changes are not known, or is "".
	Note string
}

// Entries yields an entry for each period, newest first. periods is the start of [Timeline.Changes].
func Entries(ctx context.Context, from reports.ConfigHistory, periods []Period) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for i, p := range slices.Backward(periods) {
			entry, err := readEntry(ctx, from, p, periods[:i])
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

func readEntry(ctx context.Context, from reports.ConfigHistory, p Period, earlier []Period) (Entry, error) {
	entry := Entry{Period: p}
	if p.Lost() {
		return entry, nil
	}
	settings, err := from.Settings(ctx, p.Version)
	if err != nil {
		return entry, err
	}
	entry.Revision, entry.Deleted = Revision(settings), settings == nil
	for len(earlier) > 0 && earlier[len(earlier)-1].Lost() {
		earlier, entry.Note = earlier[:len(earlier)-1], "It is compared with the last version before the lost time."
	}
	switch {
	case settings == nil:
		entry.Note = "The settings of this version were deleted."
		return entry, nil
	case len(earlier) == 0:
		entry.Note = "The history begins here."
		return entry, nil
	}
	previous, err := from.Settings(ctx, earlier[len(earlier)-1].Version)
	if previous == nil {
		entry.Note = "The version before it was deleted, so the changes are not known."
		return entry, err
	}
	entry.Changes, err = Compare(previous, settings)
	return entry, err
}

// Revision returns the revision that a version states, or "".
func Revision(settings []byte) string {
	var version struct {
		Revision string `json:"revision"`
	}
	_ = json.Unmarshal(settings, &version) // a deleted version has none
	return version.Revision
}
