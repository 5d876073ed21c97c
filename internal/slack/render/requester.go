package render

import (
	slackgo "github.com/slack-go/slack"
)

// OutcomeNotice renders a request's outcome and comments as a direct message to a requester. Redacted values stay
// hidden.
func OutcomeNotice(v View) Message {
	title := v.title()
	m := Message{Text: "Your request. " + v.sentenceOf(title), Blocks: []slackgo.Block{
		header(v.headlineOf(title)),
		section(blockOutcome, "Your request, made by *"+mrkdwn(v.Ticket.Caller, roomName)+"* under rule "+
			code(v.Ticket.Plan.Rule, roomName)+". "+v.outcome()),
		rich(blockRequest, append(v.summaryFields(), preformatted(v.line(roomLine)))...),
	}}
	if notes := v.notes(); len(notes) > 0 {
		m.Blocks = append(m.Blocks, rich(blockNotes, notes...))
	}
	foot := v.footer()
	if link := v.permalink("Open in its channel"); link != "" {
		foot += " · " + link
	}
	m.Blocks = append(m.Blocks, contextLine(blockHash, foot))
	return m
}
