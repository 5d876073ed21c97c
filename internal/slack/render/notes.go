package render

import (
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// noting collects comments, questions and error details up to a size limit. They are untrusted, so they are never
// rendered as mrkdwn.
type noting struct {
	// room is what is left for all texts, and most the limit for one.
	room, most int
	// inline puts a short text beside its heading. bare keeps a heading that has no text.
	inline, bare bool
	out          []slackgo.RichTextElement
	// cut is set once a text was cut or omitted.
	cut bool
}

// leastNote is the minimum room for a note. With less, the note is omitted.
const leastNote = 100

func (n *noting) add(heading slackgo.RichTextElement, text string) {
	used := sizeOf(heading)
	switch {
	case text == "" && !n.bare:
		return
	case n.room < used+leastNote:
		n.cut = true
		return
	case text == "":
		n.room -= used
		n.out = append(n.out, heading)
		return
	}
	shown := describe.ShortText(text, min(n.room-used, n.most))
	n.cut = n.cut || shown != describe.Spelled(text)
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

// notes quotes the comments and questions on a ticket for a message. It leaves out a decision without a comment, which the
// message's progress or outcome has.
func (v View) notes() []slackgo.RichTextElement { return v.noted().out }

// noted is [View.notes], and also says whether a text was cut.
func (v View) noted() *noting {
	n := &noting{room: roomNotes, most: roomNotes / 2, inline: !v.Ticket.State.Open()}
	v.noteEnding(n)
	remarks, _ := v.items().Split(briefing.Kind.Remark)
	if v.form != nil {
		remarks = remarks.Without(briefing.AddedRules)
	}
	if last := len(remarks.Without(briefing.AddedRules)) - 1; last >= 0 && v.endedBySoleDenier() {
		remarks[last].Words = []briefing.Span{{Text: "Reason for the denial: "}} // the outcome names the denier
	}
	v.noteRemarks(n, remarks)
	return n
}

// endedBySoleDenier reports whether one person has denied the ticket, and has cast its last vote.
func (v View) endedBySoleDenier() bool {
	votes := v.story().Votes
	return v.Ticket.State == approvals.Denied && len(v.deniers(v.Ticket.Stage)) == 1 && votes[len(votes)-1].Verdict == approvals.Deny
}

// noteRemarks quotes remarks. The closed questions get a heading that counts them.
func (v View) noteRemarks(n *noting, remarks briefing.Briefing) {
	first := slices.IndexFunc(remarks, func(item briefing.Item) bool { return item.Kind == briefing.Asked })
	for i, item := range remarks {
		if i == first {
			heading := countQuestions(remarks)
			n.room -= sizeOf(heading)
			n.out = append(n.out, heading)
		}
		var words []slackgo.RichTextSectionElement
		for _, s := range item.Words {
			if s.Style == briefing.Person {
				words = append(words, v.named(s.Text))
			} else {
				words = append(words, bold(s.Text))
			}
		}
		if item.List != nil { // in a list of calls, a bold heading would read as that of the next row
			words = []slackgo.RichTextSectionElement{bold("Note: "), literal(item.Heading(v.Directory)), v.listed(item)}
		}
		n.add(slackgo.NewRichTextSection(words...), item.Quote)
	}
}

// countQuestions returns the heading of the closed questions.
func countQuestions(remarks briefing.Briefing) slackgo.RichTextElement {
	asked := len(remarks.Only(briefing.Asked))
	state := ", answered"
	if unanswered := asked - len(remarks.Only(briefing.Answer)); unanswered > 0 {
		state = ", " + plural.Number(unanswered) + " not answered"
	}
	return label(plural.Count(asked, "question", "questions") + state)
}

// noteEnding quotes why the ticket ended, where the outcome does not say so.
func (v View) noteEnding(n *noting) {
	t, end := v.Ticket, v.story().End
	if end == nil {
		return
	}
	if f := t.Finding; f != nil {
		n.add(v.byline("Finding of ", f.By.Name, ": "), f.Reason)
	}
	cancelled := t.State == approvals.Cancelled
	byPerson := end.ByCaller || len(end.People) > 0
	switch {
	case end.Resolved && t.Finding != nil && !story.Contradicted(t): // a correction replaces it
	case cancelled && byPerson && t.SupersededBy != "":
	case cancelled && end.ByCaller:
		n.add(label("The caller's reason: "), end.Reason)
	case end.Resolved, cancelled && byPerson:
		n.add(v.byline("Reason from ", end.People[0], ": "), end.Reason)
	case end.Problem == nil, t.Finding != nil, t.State == approvals.Expired, v.upstreamChanged():
	case t.State == approvals.OutcomeUnknown && len(t.Attempts) == 1 && end.Problem.Code == outcome.NoResponse: // the outcome says the same
	case v.form != nil: // the detail names rules and addresses, and the ticket's page has it
	case !byPerson, t.State == approvals.Failed, t.State == approvals.OutcomeUnknown:
		n.add(label("Cause: "), v.Directory.WithNames(story.Cause(t)))
	}
}

// roomAnswers is the most that notes take, the heading of the answered questions included.
const roomAnswers = roomNotes + 100

// byline returns the bold heading above a person's text.
func (v View) byline(before, person, after string) slackgo.RichTextElement {
	var elements []slackgo.RichTextSectionElement
	if before != "" {
		elements = append(elements, bold(before))
	}
	return slackgo.NewRichTextSection(append(elements, v.named(person), bold(after))...)
}

// named mentions a person in rich text, or shows their name if they have no Slack id.
func (v View) named(name string) slackgo.RichTextSectionElement {
	if id := story.MentionOn(v.Ticket, v.Directory, name); personPattern.MatchString(id) {
		return slackgo.NewRichTextSectionUserElement(id, nil)
	}
	if name == "" {
		name = "unknown"
	}
	return bold(describe.ShortLine(story.NameOn(v.Ticket, v.Directory, name), roomName))
}
