package history

import (
	"context"
	"encoding/json"
	"iter"

	"countersign/db"
)

// Entry is a version that came into force, compared with the one before it.
type Entry struct {
	db.ConfigLoad
	Revision string
	Changes  []Change
	// Deleted is set if the version's settings are not stored.
	Deleted bool
	// Note says why the changes are not known, or is "".
	Note string
}

// Entries yields an entry for each load, newest first. loads is the start of [db.ConfigHistory.Loads]. It holds two
// versions in memory at a time.
func Entries(ctx context.Context, from db.ConfigHistory, loads []db.ConfigLoad) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if len(loads) == 0 {
			return
		}
		settings, err := from.Settings(ctx, loads[len(loads)-1].Version)
		for i := len(loads) - 1; i >= 0; i-- {
			var previous []byte
			if err == nil && i > 0 {
				previous, err = from.Settings(ctx, loads[i-1].Version)
			}
			entry := Entry{ConfigLoad: loads[i], Revision: Revision(settings), Deleted: settings == nil}
			switch {
			case err != nil:
			case settings == nil:
				entry.Note = "The settings of this version were deleted."
			case i == 0:
				entry.Note = "The history begins here."
			case previous == nil:
				entry.Note = "The version before it was deleted, so the changes are not known."
			default:
				entry.Changes, err = Compare(previous, settings)
			}
			if !yield(entry, err) || err != nil {
				return
			}
			settings = previous
		}
	}
}

// Revision returns the revision that a version states, or "".
func Revision(settings []byte) string {
	var version struct {
		Revision string `json:"revision"`
	}
	_ = json.Unmarshal(settings, &version) // a deleted version has none
	return version.Revision
}
