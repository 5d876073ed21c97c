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
	c := &comparison{old: old, current: current, differences: differences(shownFields(old), shownFields(current))}
	b := Briefing{c.item(c.forFullView())}
	if display.Mask(old).HidesAny() || display.Mask(current).HidesAny() {
		b = append(b, say(Changes, plain("Hidden values were not compared, and may differ.")))
	}
	return b
}

// comparison has the differences between two requests that have the same redactions.
type comparison struct {
	old, current approvals.Ticket
	differences  []difference
}

// difference is a changed value. inBody is set if it is part of the body.
type difference struct {
	approvals.FieldChange
	inBody bool
}

// forFullView returns the changes for a person who sees the whole call. The old values of a sensitive body need a recorded
// view, so they are shown only if the view of this call is one, and is about the same object.
func (c *comparison) forFullView() (changed []approvals.FieldChange) {
	sameObject := c.old.Call.Upstream == c.current.Call.Upstream && c.old.Call.Path == c.current.Call.Path
	recorded := sameObject && display.HasSensitiveBody(c.current)
	withholdsOld := display.HasSensitiveBody(c.old) && !recorded
	for _, d := range c.differences {
		switch {
		case c.old.Plan.Rule != c.current.Plan.Rule: // its card may have had other readers
			d.Old = "(under another rule)"
		case d.inBody && withholdsOld:
			d.Old = sensitiveValue
		default:
			changed = append(changed, d.FieldChange)
			continue
		}
		if d.New != "" {
			changed = append(changed, d.FieldChange)
		}
	}
	return changed
}

const sensitiveValue = "(sensitive)"

// forMessage returns the changes without the secrets of either request. found are those of the current one. The changes of a
// sensitive body become one line.
func (c *comparison) forMessage(found display.Secrets) []approvals.FieldChange {
	_, foundInOld := display.ForMessage(c.old)
	shown := *c
	if found.Sensitive {
		shown.differences = slices.DeleteFunc(slices.Clone(c.differences), func(d difference) bool { return d.inBody })
	}
	changed := shown.forFullView()
	if len(shown.differences) < len(c.differences) {
		changed = slices.Insert(changed, 0, approvals.FieldChange{Name: "body", Old: sensitiveValue, New: "(changed)"})
	}
	return found.With(foundInOld).ForRequester().Changes(changed)
}

// item lists some of the comparison's changes.
func (c *comparison) item(changed []approvals.FieldChange) Item {
	if len(c.differences) == 0 {
		return say(Changes, plain("No visible value differs from the request that this one replaces."))
	}
	item := say(Changes, plain("Changed from the request that this one replaces (old → new)"))
	item.Changes = changed[:min(len(changed), MaxChanges)]
	item.MoreChanges = len(changed) - len(item.Changes)
	item.comparison = c
	return item
}

// MaxChanges is how many changes an item lists.
const MaxChanges = 40

// fieldKey names a value of a request. part orders the values, and keeps a field of the body from hiding the path.
type fieldKey struct {
	part int
	name string
}

// The parts of a request. A body without fields is one value, beside the headers.
const lineAndHeaders, body, context = 0, 1, 2

var wholeBody = fieldKey{lineAndHeaders, "body"}

// shownFields returns the values of a request that people may see.
func shownFields(t approvals.Ticket) map[fieldKey]string {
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
		out[wholeBody] = plural.Count(len(whole), "character", "characters") + fmt.Sprintf(", hash %.4x", sha256.Sum256([]byte(whole)))
	}
	return out
}

// differences lists the values that are not the same in both requests.
func differences(old, current map[fieldKey]string) (out []difference) {
	all := maps.Clone(old)
	maps.Copy(all, current)
	keys := slices.SortedFunc(maps.Keys(all), func(a, b fieldKey) int { return cmp.Or(cmp.Compare(a.part, b.part), cmp.Compare(a.name, b.name)) })
	for _, key := range keys {
		if old[key] != current[key] {
			change := approvals.FieldChange{Name: key.name, Old: old[key], New: current[key]}
			out = append(out, difference{change, key.part == body || key == wholeBody})
		}
	}
	return out
}
