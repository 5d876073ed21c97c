package inbox

import (
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/text/shorten"
)

// maxQuestion is how many characters of a question a row shows.
const maxQuestion = 200

// Note returns what a ticket's row tells the person besides its status, or "". The text is not escaped.
func (in Inbox) Note(t approvals.Ticket) string {
	switch {
	case !t.State.Open():
		return ""
	case t.Question == nil && t.Stalled != nil:
		return story.StallCause(t)
	case t.Question == nil:
		return in.place(t)
	case in.Directory.Was(in.Person.Name, t.Question.Person, t.Question.AskedAt):
		return "your question: " + quoted(t.Question.Text)
	case t.MayAnswer(in.Person.Name, in.Directory):
		return "needs your answer: " + quoted(t.Question.Text)
	case in.awaited(t):
		return "you can still decide"
	}
	return ""
}

// place says for whom the person would decide, or returns "" if that is for themselves.
func (in Inbox) place(t approvals.Ticket) string {
	if len(in.Directory.StandsInFor(in.Person.Name)) == 0 {
		return ""
	}
	for _, e := range t.Eligible(in.Directory) {
		if e.Person == in.Person.Name && e.Can && e.For != "" {
			return "you decide for " + in.Directory.DisplayName(e.For)
		}
	}
	return ""
}

// quoted returns the start of a question, on one line.
func quoted(question string) string {
	return "“" + shorten.Runes(strings.Join(strings.Fields(question), " "), maxQuestion) + "”"
}
