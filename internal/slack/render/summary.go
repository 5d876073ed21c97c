package render

import (
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// Size limits of a summary on a card, in UTF-16 units.
const (
	roomTitle      = 130
	roomFieldLabel = 40
	roomField      = 210
	// roomInline is how much of the summary's fields share one line.
	roomInline = 90
)

// between separates labelled values on one line.
const between = "  ·  "

// summaryTitle returns the title of the ticket's summary in at most room units, or "" if there is none.
func (v View) summaryTitle(room int) string {
	if v.isRun() {
		return describe.ShortInOrder("Run "+v.Ticket.Plan.Run.Name, room)
	}
	return describe.ShortInOrder(v.Ticket.ShownSummary().Title, room)
}

// summaryFields renders the fields of the ticket's summary.
func (v View) summaryFields() []slackgo.RichTextElement {
	if v.isRun() {
		return v.runLead()
	}
	return labelled(v.Ticket.ShownSummary().Fields)
}

// labelled renders values with their labels: on one line if they are short, otherwise one on each line.
func labelled(fields []approvals.SummaryField) []slackgo.RichTextElement {
	width, separator := 0, between
	for _, f := range fields {
		if width += describe.Units(f.Label + f.Value + separator); width > roomInline {
			separator = "\n"
		}
	}
	var line []slackgo.RichTextSectionElement
	for i, f := range fields {
		value := orDash(describe.ShortInOrder(f.Value, roomField))
		if i < len(fields)-1 {
			value += separator
		}
		line = append(line, bold(describe.ShortLine(f.Label, roomFieldLabel)+": "), literal(value))
	}
	if line == nil {
		return nil
	}
	return []slackgo.RichTextElement{slackgo.NewRichTextSection(line...)}
}

// joinShort puts the first two elements on one line, if they are short lines of text.
func joinShort(elements []slackgo.RichTextElement) []slackgo.RichTextElement {
	if len(elements) < 2 || sizeOf(elements[0])+sizeOf(elements[1]) > roomInline {
		return elements
	}
	first, ok := elements[0].(*slackgo.RichTextSection)
	second, also := elements[1].(*slackgo.RichTextSection)
	if !ok || !also || len(second.Elements) < 2 && len(elements) > 2 { // a heading alone belongs to what follows it
		return elements
	}
	first.Elements = append(append(first.Elements, literal(between)), second.Elements...)
	return slices.Delete(elements, 1, 2)
}

// titled puts the title of the ticket's summary, if there is one, above other elements.
func (v View) titled(elements ...slackgo.RichTextElement) []slackgo.RichTextElement {
	if title := v.summaryTitle(roomTitle); title != "" {
		return append([]slackgo.RichTextElement{label(title)}, elements...)
	}
	return elements
}

// inBrief names the call in a dialog or a note: its title, its first fields and its request line in at most room units.
func (v View) inBrief(room int) []slackgo.RichTextElement {
	return v.titled(append(labelled(describe.LeadFields(v.Ticket)), preformatted(v.Line(room)))...)
}

// compact returns the request as a card shows it below a summary or a list of changes. It returns false if the card must
// show the plain call instead.
func (v View) compact() (exhibit, bool) {
	if v.Ticket.ShownSummary().Title == "" && len(v.cardChanges()) == 0 {
		return exhibit{}, false
	}
	shown, ok := v.inFields()
	return shown, ok && (shown.Complete || !v.summaryOnlyAdds())
}

// summaryOnlyAdds reports whether a form's summary stands for no value of the call, and so must displace none.
func (v View) summaryOnlyAdds() bool {
	return v.Ticket.Plan.Form() != "" && len(v.Ticket.ShownSummary().Shows) == 0
}

// callFirst returns the view without the fields of such a summary, if the whole call fits on the card only then.
func (v View) callFirst() View {
	if !v.summaryOnlyAdds() || v.Ticket.Summary == nil {
		return v
	}
	if shown, _ := v.arrange(); shown.Complete {
		return v
	}
	summary, shorter := *v.Ticket.Summary, v
	summary.Fields = nil
	shorter.Ticket.Summary = &summary
	if shown, _ := shorter.arrange(); shown.Complete {
		return shorter
	}
	return v
}

// inFields returns the request line, the headers, and those fields of the body that the summary and the changes leave
// out. It returns false if the call is not made of a few headers and fields, or cannot be approved.
func (v View) inFields() (exhibit, bool) {
	if v.obstacle() != "" {
		return exhibit{}, false
	}
	shows, changes := v.summaryShows(), v.cardChanges()
	excerpt, ok := v.InFields(func(f describe.BodyField) bool {
		inSummary := slices.ContainsFunc(shows, func(path []string) bool {
			return len(path) > 1 && path[0] == f.Variable && slices.Equal(path[1:], f.Path)
		})
		return inSummary || isChange(changes, f.Name, f.JSON)
	})
	return exhibit{Excerpt: excerpt}, ok
}

// summaryShows returns the values of the call that the card shows in the summary. It returns none if escaping made a
// text of the summary too long to show whole.
func (v View) summaryShows() [][]string {
	s := v.Ticket.ShownSummary()
	if describe.Units(describe.DataLine(s.Title)) > roomTitle {
		return nil
	}
	for _, f := range s.Fields {
		if describe.Units(describe.DataLine(f.Value)) > roomField {
			return nil
		}
	}
	return s.Shows
}
