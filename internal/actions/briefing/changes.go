package briefing

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/text/plural"
)

// changes says how the call differs from the one that it replaces. It compares only what both tickets may show.
func changes(f Facts) Briefing {
	if f.Replaced == nil || f.Ticket.Plan.Run != nil || !f.Replaced.ShreddedAt.IsZero() {
		return nil
	}
	old, current := *f.Replaced, f.Ticket
	old.Plan.Redact = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Plan.Redact, current.Plan.Redact))))
	current.Plan.Redact = old.Plan.Redact
	b := Briefing{visibleChanges(old, current)}
	if display.Mask(old).HidesAny() || display.Mask(current).HidesAny() {
		b = append(b, say(Changes, plain("Hidden values were not compared, and may differ.")))
	}
	return b
}

// visibleChanges lists the differences between two requests that have the same redactions.
func visibleChanges(old, current approvals.Ticket) Item {
	changed := differences(shownFields(old), shownFields(current))
	if len(changed) == 0 {
		return say(Changes, plain("No visible value differs from the request that this one replaces."))
	}
	if old.Plan.Rule != current.Plan.Rule { // its card may have had other readers
		changed = slices.DeleteFunc(changed, func(c approvals.FieldChange) bool { return c.New == "" })
		for i := range changed {
			changed[i].Old = "(under another rule)"
		}
	}
	item := say(Changes, plain("Changed from the request that this one replaces (old → new)"))
	item.Changes = changed[:min(len(changed), MaxChanges)]
	item.MoreChanges = len(changed) - len(item.Changes)
	return item
}

// MaxChanges is how many changes an item lists.
const MaxChanges = 40

// fieldKey names a value of a request. part orders the values, and keeps a field of the body from hiding the path.
type fieldKey struct {
	part int
	name string
}

// shownFields returns the values of a request that people may see.
func shownFields(t approvals.Ticket) map[fieldKey]string {
	const lineAndHeaders, body, context = 0, 1, 2
	shown := describe.Show(t)
	out := map[fieldKey]string{
		{lineAndHeaders, "upstream"}: t.Call.Upstream, {lineAndHeaders, "method"}: t.Call.Method, {lineAndHeaders, "path"}: t.Call.Path,
		{lineAndHeaders, "query"}: shown.Query, {context, "justification"}: t.Justification,
	}
	if !t.NotBefore.IsZero() {
		out[fieldKey{context, "not before"}] = t.NotBefore.UTC().Format(time.DateTime) + " UTC"
	}
	add := func(key fieldKey, value string) {
		if out[key] != "" { // the name is repeated
			value = out[key] + ", " + value
		}
		out[key] = value
	}
	for _, h := range shown.Headers {
		add(fieldKey{lineAndHeaders, "header " + h.Name}, h.Value)
	}
	text := []byte(shown.Body)
	if display.JSONLeaves(text, func(leaf display.Leaf) { add(fieldKey{body, leaf.Name()}, leaf.Value) }) {
		return out
	}
	if fields, ok := display.FormFields(text); ok {
		for _, f := range fields {
			add(fieldKey{body, f.Name}, strconv.Quote(f.Value))
		}
	} else if whole := shown.Body + shown.BodyBase64; whole != "" {
		out[fieldKey{lineAndHeaders, "body"}] = plural.Count(len(whole), "character", "characters") + fmt.Sprintf(", hash %.4x", sha256.Sum256([]byte(whole)))
	}
	return out
}

// differences lists the values that are not the same in both requests.
func differences(old, current map[fieldKey]string) (out []approvals.FieldChange) {
	all := maps.Clone(old)
	maps.Copy(all, current)
	keys := slices.SortedFunc(maps.Keys(all), func(a, b fieldKey) int { return cmp.Or(cmp.Compare(a.part, b.part), cmp.Compare(a.name, b.name)) })
	for _, key := range keys {
		if old[key] != current[key] {
			out = append(out, approvals.FieldChange{Name: key.name, Old: old[key], New: current[key]})
		}
	}
	return out
}
