package render

import (
	slackgo "github.com/slack-go/slack"

	"countersign/internal/account"
	"countersign/internal/call/describe"
)

// OutcomeNotice renders a request's outcome and comments as a direct message to a requester. Redacted values stay
// hidden.
func OutcomeNotice(v View) Message {
	v = v.accounted()
	title := v.title()
	if account.NeedsNewRequest(v.Ticket) {
		title = "Withdraw and ask again"
	}
	m := Message{Text: "Your request. " + v.sentenceOf(title), Blocks: []slackgo.Block{
		header(v.headlineOf(title)),
		section(blockOutcome, "Your request, made by *"+mrkdwn(v.Ticket.Caller, roomName)+"* under rule "+
			code(v.Ticket.Plan.Rule, roomName)+". "+v.outcome()),
	}}
	if v.account().Attendance.Unattended {
		m.Text += ". " + describe.Unattended
		m.Blocks = append(m.Blocks, section(blockWarnings, ":warning: "+describe.Unattended))
	}
	m.Blocks = append(m.Blocks, v.closedRequest()...)
	foot := v.footer()
	if link := v.permalink("Open in its channel"); link != "" {
		foot += " · " + link
	}
	m.Blocks = append(m.Blocks, contextLine(blockHash, foot))
	return m
}

// RequestNotice renders a person's own request as a direct message, which follows it to its outcome. The buttons have the
// handle of v, whose card must be of stage 0.
func RequestNotice(v View) Message {
	buttons := v
	buttons.Stage = 0
	v = v.accounted()
	m := OutcomeNotice(v)
	if t := v.Ticket; t.State.Open() && !account.NeedsNewRequest(t) {
		text := "Your request waits for its approvers, and expires " + date(t.ExpiresAt) + ". " + v.unsent()
		if t.Question != nil {
			text += " An approver has a question, which you can answer in its own message."
		}
		m.Text = v.sentenceOf("Your request waits for approval")
		m.Blocks[0], m.Blocks[1] = header(v.headlineOf("Your request")), section(blockOutcome, text)
	}
	if (v.Ticket.State.Open() || v.account().Stoppable) && ValidHandle(v.Handle) {
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockStop, append(buttons.changeButton(), buttons.stopButton())...))
	}
	return m
}
