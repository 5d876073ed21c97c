package render

import (
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/account"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// noting collects comments, questions and error details up to a size limit. They are untrusted, so they are never
// rendered as mrkdwn.
type noting struct {
	room int
	// inline puts a short text beside its heading.
	inline bool
	out    []slackgo.RichTextElement
}

// leastNote is the minimum room for a note. With less, the note is omitted.
const leastNote = 100

func (n *noting) add(heading slackgo.RichTextElement, text string) {
	used := sizeOf(heading)
	if text == "" || n.room < used+leastNote {
		return
	}
	shown := describe.ShortText(text, min(n.room-used, roomNotes/2))
	n.room -= used + describe.Units(shown)
	line, isLine := heading.(*slackgo.RichTextSection)
	if n.inline && isLine && describe.Units(shown) <= roomItem && !strings.Contains(shown, "\n") {
		line.Elements = append(line.Elements, literal(shown))
		n.out = append(n.out, line)
		return
	}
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
	n, t, a := &noting{room: roomNotes, inline: !v.Ticket.State.Open()}, v.Ticket, v.account()
	v.noteEnding(n)
	for _, d := range a.Votes {
		switch {
		case d.Verdict == approvals.GlassBroken && d.Counts:
			n.add(v.byline("", d.Person, "", " could not wait: "), d.Comment)
		case d.Verdict == approvals.GlassBroken:
			n.add(v.byline("", d.Person, "", " broke the glass, which no longer counts: "), d.Comment)
		}
	}
	if q := t.Question; q != nil {
		n.add(v.byline("", q.Person, "", " asks: "), q.Text)
	}
	v.noteAnswers(n)
	for _, d := range a.Votes {
		switch {
		case d.Verdict == approvals.Deny:
			n.add(v.byline("", d.Person, d.For, " denied: "), d.Comment)
		case d.Verdict == approvals.Approve && !d.Counts:
			n.add(v.byline("", d.Person, d.For, " approved, which no longer counts: "), d.Comment)
		case d.Verdict == approvals.Approve:
			n.add(v.byline("", d.Person, d.For, " approved: "), d.Comment)
		}
	}
	if t.Plan.Action != approvals.ActionDeny && v.form == nil {
		n.add(label("More than one rule applies: "), t.Plan.Reason)
	}
	return n.out
}

// noteEnding quotes why the ticket ended, where the outcome does not say so.
func (v View) noteEnding(n *noting) {
	t, end := v.Ticket, v.account().End
	if end == nil {
		return
	}
	if f := t.Finding; f != nil {
		n.add(v.byline("Finding of ", f.By.Name, "", ": "), f.Reason)
	}
	cancelled := t.State == approvals.Cancelled
	byPerson := end.ByCaller || len(end.People) > 0
	switch {
	case cancelled && byPerson && t.SupersededBy != "":
	case cancelled && end.ByCaller:
		n.add(label("The caller's reason: "), end.Reason)
	case end.Resolved, cancelled && byPerson:
		n.add(v.byline("Reason from ", end.People[0], "", ": "), end.Reason)
	case end.Problem == nil, t.Finding != nil, t.State == approvals.Expired, v.upstreamChanged():
	case t.State == approvals.OutcomeUnknown && len(t.Attempts) == 1 && end.Problem.Code == "no_answer": // the outcome says the same
	case v.form != nil: // the detail names rules and addresses, and the ticket's page has it
	case !byPerson, t.State == approvals.Failed, t.State == approvals.OutcomeUnknown:
		n.add(label("Cause: "), v.Directory.WithNames(account.Cause(t)))
	}
}

// noteAnswers shows the questions that are closed, the newest first.
func (v View) noteAnswers(n *noting) {
	count := len(v.Answered)
	if count == 0 {
		return
	}
	state := ", answered"
	if unanswered := slices.DeleteFunc(slices.Clone(v.Answered), func(q approvals.Question) bool { return q.Answer != "" }); len(unanswered) > 0 {
		state = ", " + plural.Number(len(unanswered)) + " not answered"
	}
	heading := label(plural.Count(count, "question", "questions") + state)
	n.room -= sizeOf(heading)
	n.out = append(n.out, heading)
	for _, q := range slices.Backward(v.Answered) {
		asked := " asked: "
		if q.Answer == "" {
			asked = " asked, and got no answer: "
		}
		n.add(v.byline("", q.Person, "", asked), q.Text)
		n.add(label("Answer (the call is unchanged): "), q.Answer)
	}
}

// roomAnswers is the most that notes take, the heading of the answered questions included.
const roomAnswers = roomNotes + 100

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
	if id := v.Directory.SlackID(name); personPattern.MatchString(id) {
		return slackgo.NewRichTextSectionUserElement(id, nil)
	}
	if name == "" {
		name = "unknown"
	}
	return bold(describe.ShortLine(name, roomName))
}
