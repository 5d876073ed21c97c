package render

import (
	"cmp"
	"fmt"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// Continued renders the card of a stage as one line, because a later stage's card in its conversation has the outcome. Two
// cards with the same outcome would look like two calls.
func Continued(v View) Message {
	text := v.stageOf(v.shortTitle(), v.Ticket) + ". The card of a later stage has the outcome · "
	id := approvals.ShortenID(v.Ticket.ID)
	ticket := literal(id)
	if page := v.pageOf(v.Ticket.ID); linkable(page) {
		ticket = slackgo.NewRichTextSectionLinkElement(page, id, nil)
	}
	// Slack refuses an edit that removes the rich text of a message.
	line := rich(blockRequest, slackgo.NewRichTextSection(literal(text), ticket))
	return Message{Text: v.sentenceOf(fmt.Sprintf("Stage %d is over", v.Stage+1)), Blocks: []slackgo.Block{line}}
}

// ContinuedBatch is [Continued] for some tickets of a batch. b has the others, which keep their part of the message.
func ContinuedBatch(b Batch, continued []approvals.Ticket) (m Message) {
	calls := plural.Count(len(continued), "call", "calls")
	if len(b.Tickets) > 0 {
		m = b.Message()
		calls = plural.Count(len(continued), "other call", "other calls")
	}
	text := b.First.stageOf(calls+" from "+describe.ShortLine(b.First.Ticket.Caller, roomName), continued...) + ". The messages of a later stage have the outcomes."
	m.Text = cmp.Or(m.Text, entities.Replace(text))
	m.Blocks = append(m.Blocks, rich("continued", slackgo.NewRichTextSection(literal(text))))
	return m
}

// stageOf names the view's stage of a subject, and who approved it on some tickets.
func (v View) stageOf(subject string, tickets ...approvals.Ticket) string {
	stage, _ := v.stage()
	text := fmt.Sprintf("Stage %d (%s) of %s", v.Stage+1, describe.ShortLine(stage.Name, roomName), subject)
	var by []string
	for _, t := range tickets {
		for _, vote := range story.Of(t, v.Directory.At(v.Now), v.SetBack).Votes {
			if vote.Stage == v.Stage && vote.Verdict == approvals.Approve && vote.Counts {
				by = appendNew(by, []string{story.NameOn(t, v.Directory, vote.Person)})
			}
		}
	}
	if len(by) == 0 {
		return text
	}
	return text + ", approved by " + describe.ShortLine(plural.People(by), roomItem)
}
