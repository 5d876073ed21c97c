package render

import (
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/text/extid"
	"countersign/internal/text/plural"
)

// noting collects comments, questions and error details up to a size limit. They are untrusted, so they are never
// rendered as mrkdwn.
type noting struct {
	room int
	out  []slackgo.RichTextElement
}

// leastNote is the minimum room for a note. With less, the note is omitted.
const leastNote = 100

func (n *noting) add(heading slackgo.RichTextElement, text string) {
	used := sizeOf(heading)
	if text == "" || n.room < used+leastNote {
		return
	}
	shown := shorten(text, min(n.room-used, roomNotes/2), lines)
	n.room -= used + units(shown)
	n.out = append(n.out, heading, quote(shown))
}

// sizeOf is the text of an element, in units as [Lint] counts them.
func sizeOf(e slackgo.RichTextElement) int {
	l := linter{}
	l.richText(e)
	return l.text
}

// notes quotes the comments and questions on a ticket, most important first.
func (v View) notes() []slackgo.RichTextElement {
	n, t := &noting{room: roomNotes}, v.Ticket
	for _, d := range t.Decisions {
		if d.Verdict == approvals.GlassBroken {
			n.add(v.byline("Glass broken by ", d.Person, "", v.bypassRemark(d)+": "), d.Comment)
		}
	}
	if q := t.Question; q != nil {
		n.add(v.byline("", q.Person, "", " asks: "), q.Text)
	}
	v.noteAnswers(n)
	for _, d := range t.Decisions {
		switch {
		case d.Verdict == approvals.Deny:
			n.add(v.byline("", d.Person, d.For, " denied: "), d.Comment)
		case d.Verdict == approvals.Approve && d.Lapsed():
			n.add(v.byline("", d.Person, d.For, " approved, which no longer counts: "), d.Comment)
		case d.Verdict == approvals.Approve:
			n.add(v.byline("", d.Person, d.For, " approved: "), d.Comment)
		}
	}
	if t.Problem != nil && v.explains() {
		n.add(label("Why: "), t.Problem.Detail)
	}
	if t.Plan.Action == approvals.ActionApprove {
		n.add(label("More than one rule applies: "), t.Plan.Reason)
	}
	return n.out
}

// bypassRemark returns a remark if a break-glass decision no longer counts.
func (v View) bypassRemark(d approvals.Decision) string {
	if now, ok := v.bypass(); ok && now.At.Equal(d.At) && now.Person == d.Person {
		return ""
	}
	return ", which no longer counts"
}

// noteAnswers shows the questions that were answered, the newest first.
func (v View) noteAnswers(n *noting) {
	count := len(v.Answered)
	if count == 0 {
		return
	}
	heading := label(plural.Count(count, "question", "questions") + ", answered")
	n.room -= sizeOf(heading)
	n.out = append(n.out, heading)
	for _, q := range slices.Backward(v.Answered) {
		n.add(v.byline("", q.Person, "", " asked: "), q.Text)
		n.add(label("Answer: "), q.Answer)
	}
}

// roomAnswers is the most that notes take, the heading of the answered questions included.
const roomAnswers = roomNotes + 100

// explains reports whether the ticket's problem says more than the outcome already does.
func (v View) explains() bool {
	switch v.Ticket.State { //nolint:exhaustive // the other states have no problem, or the outcome already says it
	case approvals.Failed, approvals.OutcomeUnknown:
		return true
	case approvals.Denied:
		return len(v.Ticket.Decisions) == 0
	default:
		return false
	}
}

// byline returns the bold heading above a person's text. It mentions the person and, for a delegate, the one they stood
// in for.
func (v View) byline(before, person, place, after string) slackgo.RichTextElement {
	var elements []slackgo.RichTextSectionElement
	if before != "" {
		elements = append(elements, bold(before))
	}
	elements = append(elements, v.named(person))
	if place != "" {
		elements = append(elements, bold(" for "), v.named(place))
	}
	return slackgo.NewRichTextSection(append(elements, bold(after))...)
}

// named mentions a person in rich text, or shows their name if they have no Slack id.
func (v View) named(name string) slackgo.RichTextSectionElement {
	id, enrolled := extid.Account(name)
	if !enrolled {
		id = v.Directory.People[name].Slack
	}
	if personPattern.MatchString(id) {
		return slackgo.NewRichTextSectionUserElement(id, nil)
	}
	if name == "" {
		name = "unknown"
	}
	return bold(shorten(name, roomName, oneLine))
}
