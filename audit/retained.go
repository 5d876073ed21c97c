package audit

import (
	"encoding/json"
	"slices"
	"time"
)

// The service's events about the log itself are in one stream.
const (
	// Stream is the stream of operations on the log.
	Stream = "audit"
	// TypeRetained is the event that records which tickets retention deleted. The log keeps their entries without the
	// events, and this event accounts for the gap.
	TypeRetained = "audit.retained"
)

// Retained is the data of an event of TypeRetained.
type Retained struct {
	// Until is the start of the first month that is kept. FirstKept is the lowest possible ticket ID in that month.
	Until     time.Time `json:"until"`
	FirstKept string    `json:"first_kept"`
	Tickets   int64     `json:"tickets"`
	// Entries are the inclusive ranges of log entries whose events were deleted.
	Entries [][2]int64 `json:"entries"`
}

// maxRanges bounds the ranges in one event, because an event's size is limited. A retention can have any number of
// ranges: each service event between ticket events splits one.
const maxRanges = 10_000

// Parts splits the data across as many events as needed. The first part carries the tickets.
func (r Retained) Parts() (out []Retained) {
	for part := range slices.Chunk(r.Entries, maxRanges) {
		out = append(out, Retained{Until: r.Until, FirstKept: r.FirstKept, Entries: part})
	}
	if out == nil {
		return []Retained{r}
	}
	out[0].Tickets = r.Tickets
	return out
}

// applyRetention marks the entries that a retention event accounts for, so that they are not reported as missing.
func (v *verification) applyRetention(x *parsedEvent) {
	if x.record.Stream != Stream || x.record.Type != TypeRetained || x.record.KeyID == "" {
		return
	}
	if v.c.Quick && v.keys.Verify(x.record.KeyID, x.row.Canon, x.row.Signature) != nil { // a quick run has not checked the signature
		return
	}
	var data Retained
	if json.Unmarshal(x.record.Data, &data) != nil {
		return // its entries are then reported as missing
	}
	before := v.b.Manifest.Leaves // a retention covers only earlier entries
	if x.row.Index != nil {
		before = min(before, *x.row.Index)
	}
	for _, r := range data.Entries {
		for i := max(r[0], 0); i <= min(r[1], before-1); i++ {
			if v.markMatched(i) {
				v.report.Retained++
			}
		}
	}
}
