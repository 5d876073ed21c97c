package render

import (
	"encoding/json"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
	"countersign/internal/text/shorten"
)

const (
	blockPreview = "preview"
	// An open card lists at most maxCardChanges changes or maxCardFields fields, within roomCardObject units.
	maxCardChanges = 10
	maxCardFields  = 5
	roomCardObject = 1200
	// roomObjectName and roomObjectValue bound the texts of a preview after escaping.
	roomObjectName  = 80
	roomObjectValue = 210
	// roomChange bounds both values of a change on a card, and roomWholeChange in the full view.
	roomChange      = 2 * roomObjectValue
	roomWholeChange = 1100
)

// previewLine is a field of a preview, escaped.
type previewLine struct{ name, value string }

// changeLines gives the values of each change room units.
func changeLines(changes []approvals.FieldChange, room int) (out []previewLine) {
	for _, c := range changes {
		before, after := describe.ChangeSides(describe.ShortChange(c, room))
		out = append(out, previewLine{describe.ShortInOrder(shorten.Middle(c.Name, roomObjectName), roomObjectName), before + " → " + after})
	}
	return out
}

func fieldLines(fields []approvals.SummaryField) (out []previewLine) {
	for _, f := range fields {
		out = append(out, previewLine{describe.ShortInOrder(f.Label, roomObjectName), describe.ShortInOrder(f.Value, roomObjectValue)})
	}
	return out
}

// previewList renders a heading and at most limit lines within room units. It counts the other lines, and more. whole
// is false if it leaves out any of lines.
func previewList(heading string, lines []previewLine, more, limit, room int) (out []slackgo.RichTextElement, whole bool) {
	var list []slackgo.RichTextSectionElement
	shown := 0
	for _, l := range lines[:min(len(lines), limit)] {
		if room -= describe.Units(l.name+l.value) + 3; room < 0 {
			break
		}
		name := l.name + ": "
		if shown++; shown > 1 {
			name = "\n" + name
		}
		list = append(list, bold(name), literal(l.value))
	}
	if left := len(lines) - shown + more; left > 0 {
		list = append(list, literal("\n…and "+plural.Number(left)+" more"))
	}
	if list == nil {
		return nil, true
	}
	return []slackgo.RichTextElement{label(heading), &slackgo.RichTextQuote{Type: slackgo.RTEQuote, Elements: list}}, shown == len(lines)
}

const (
	headingChanges = "Changes (old → new)"
	headingObject  = "The object before the call"
	noChanges      = "No field changes."
)

// cardPreview renders the preview for an open card: the changes, or the first fields unless the summary describes the
// object. whole is false if changes are left for the full view.
func (v View) cardPreview() (out []slackgo.RichTextElement, whole bool) {
	switch p := v.Ticket.ShownPreview(); {
	case p == nil, v.Ticket.PreviewInFullViewOnly():
	case p.Compared && len(p.Changes) == 0:
		out = append(out, label(noChanges))
	case p.Compared:
		lines := changeLines(p.Changes, roomChange)
		out, whole = previewList(headingChanges, lines, p.MoreChanges, maxCardChanges, roomCardObject)
		return out, whole && !slices.ContainsFunc(lines, func(l previewLine) bool { return strings.Contains(l.value, shorten.MoreChanges) })
	case p.Summary == nil || p.Summary.Title == "":
		out, _ = previewList(headingObject, fieldLines(p.Fields), p.MoreFields, maxCardFields, roomCardObject)
	}
	return out, true
}

// cardChanges returns the changes that a card shows, or nil if it leaves any for the full view.
func (v View) cardChanges() []approvals.FieldChange {
	if list, whole := v.cardPreview(); list == nil || !whole {
		return nil
	}
	return v.Ticket.ShownPreview().Changes
}

// isChange reports whether a card's list of changes shows a field with its whole JSON value, alone or in what contains it.
func isChange(changes []approvals.FieldChange, name, value string) bool {
	return slices.ContainsFunc(changes, func(c approvals.FieldChange) bool {
		same := c.Name == name && (c.New == value || sameString(c.New, value))
		within := strings.HasPrefix(name, c.Name+".") || strings.HasPrefix(name, c.Name+"[")
		uncutContainer := !strings.Contains(c.New, "…") && (strings.HasPrefix(c.New, "{") || strings.HasPrefix(c.New, "["))
		return (same || within && uncutContainer && strings.Contains(c.New, value)) &&
			describe.Units(describe.DataLine(c.Name)) <= roomObjectName && describe.ShortChange(c, roomChange).New == describe.DataLine(c.New)
	})
}

// sameString reports whether two JSON strings differ only in their escapes.
func sameString(a, b string) bool {
	var x, y string
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && x == y && a[0] == b[0]
}

// previewBlocks returns the preview of an open card, and what happens if the object changes.
func (v View) previewBlocks() (out []slackgo.Block) {
	if v.Ticket.PreviewInFullViewOnly() {
		return []slackgo.Block{contextLine(blockPreview+":note", "The preview is in the full view.")}
	}
	if elements, _ := v.cardPreview(); elements != nil {
		out = append(out, rich(blockPreview, elements...))
	}
	if note := v.Ticket.PreviewNote(); note != "" {
		out = append(out, contextLine(blockPreview+":note", note))
	}
	return out
}

// dialogPreview is [View.previewBlocks] for a dialog. Only one person reads that, so it also has a preview that cards lack.
func (v View) dialogPreview() []slackgo.Block {
	if v.Ticket.PreviewInFullViewOnly() {
		request := *v.Ticket.Plan.Preview
		request.FullViewOnly = false
		v.Ticket.Plan.Preview, v.Ticket.Plan.Sensitive = &request, false
	}
	return v.previewBlocks()
}

// previewPassages returns the whole preview for the full view.
func (v View) previewPassages() (out []passage) {
	p := v.Ticket.ShownPreview()
	if p == nil {
		return nil
	}
	add := func(heading string, lines []previewLine, more int) {
		text := ""
		for _, l := range lines {
			text += l.name + ": " + l.value + "\n"
		}
		if more > 0 {
			text += "…and " + plural.Number(more) + " more\n"
		}
		if text != "" {
			out = append(out, passage{heading: heading + ": ", text: text[:len(text)-1]})
		}
	}
	if note := describe.NotCompared(v.Ticket); note != "" {
		out = append(out, passage{heading: "Changes: ", text: note})
	}
	add(headingChanges, changeLines(p.Changes, roomWholeChange), p.MoreChanges)
	add(headingObject, fieldLines(p.Fields), p.MoreFields)
	if p.Error != "" && !v.Ticket.CreatesObject() {
		out = append(out, passage{heading: "The preview failed: ", text: p.Error})
	}
	return out
}
