package render

import (
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/account"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// OutcomeNotice renders a request's outcome and comments as a direct message to a requester. Redacted values stay
// hidden.
func OutcomeNotice(v View) Message {
	v = v.masked().accounted()
	title := v.title()
	if account.NeedsNewRequest(v.Ticket) {
		title = "Withdraw and ask again"
	}
	m := Message{Text: "Your request. " + v.sentenceOf(title), Blocks: []slackgo.Block{
		header(v.headlineOf(title)),
		section(blockOutcome, v.outcome()),
	}}
	if v.account().Attendance.Unattended {
		m.Text += ". " + describe.Unattended
		m.Blocks = append(m.Blocks, section(blockWarnings, ":warning: "+describe.Unattended))
	}
	m.Blocks = append(m.Blocks, v.closedRequest()...)
	foot := "Your request, made by *" + mrkdwn(v.Ticket.Caller, roomName) + "* under rule " + code(v.Ticket.Plan.Rule, roomName) + " · " + v.footer()
	if link := v.permalink("Open its card"); link != "" {
		foot += " · " + link
	}
	m.Blocks = append(m.Blocks, contextLine(blockHash, foot))
	return m
}

// RequestNotice renders a person's own request as a direct message, which follows it to its outcome. The buttons have the
// handle of v, whose card must be of stage 0.
func RequestNotice(v View) Message {
	v = v.masked()
	buttons := v
	buttons.Stage = 0
	v = v.accounted()
	m := v.ownRequest()
	switch {
	case !ValidHandle(v.Handle):
	case v.Ticket.State.Open() || v.account().Stoppable:
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockStop, append(buttons.changeButton(), buttons.stopButton())...))
	case v.form != nil && v.form.Again:
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockActions, buttons.reopenButton(ActionAgain, "Ask again…")))
	}
	return m
}

// ownRequest is [RequestNotice] without its buttons.
func (v View) ownRequest() Message {
	if v.form != nil {
		return v.formRequest()
	}
	m := OutcomeNotice(v)
	if t := v.Ticket; t.State.Open() && !account.NeedsNewRequest(t) {
		m.Text = v.sentenceOf("Your request waits for approval")
		m.Blocks[0], m.Blocks[1] = header(v.headlineOf("Your request")), section(blockOutcome, v.waitsFor())
	}
	return m
}

// waitsFor tells a requester whom their open request waits for.
func (v View) waitsFor() string {
	t := v.Ticket
	text := "Your request waits for its approvers."
	switch who, tally := v.decidersBut(nil), v.tally(); {
	case len(who) > 0 && tally.Needed-tally.Have > 1:
		text = "Your request waits for its approvers: " + list(who, " and ") + ". It still needs " + plural.Number(tally.Needed-tally.Have) + " approvals."
	case len(who) > 0:
		text = "Your request waits for its approvers: " + list(who, " or ") + "."
	}
	if by := v.approvers(); len(by) > 0 {
		text += " " + list(by, " and ") + " already approved."
	}
	text += " It expires " + date(t.ExpiresAt) + ". " + v.unsent()
	if t.Question != nil {
		text += " An approver has a question, which you can answer in its own message."
	}
	return text
}

// RequestLine renders the one line that notifies a person of a change to their [RequestNotice], because an edit notifies
// no one. It repeats no value of the call, so that no one takes it for a second call.
func RequestLine(v View) Message {
	v = v.masked().accounted()
	switch t := v.Ticket; {
	case t.Done():
		return v.requestLine("has ended: " + strings.ToLower(v.title()))
	case account.Orphaned(t):
		return v.requestLine("is stalled, because " + account.StallCause(t))
	case t.Stalled != nil:
		return v.requestLine("has too few approvers left")
	case v.account().Attendance.Unattended:
		return v.requestLine("may expire, because its approvers are not at work")
	}
	return v.requestLine("has not ended yet")
}

// FindingLine is [RequestLine] for a ticket that has got a finding.
func FindingLine(v View) Message {
	v = v.masked()
	f := *v.Ticket.Finding
	return v.requestLine("was checked: " + account.Finder(f) + " " + account.Found(f))
}

// OutcomeLine replaces an [OutcomeNotice] if the requester has another message with the outcome.
func OutcomeLine(v View) Message {
	v = v.masked().accounted()
	return v.lineTo("Another message", "has ended: "+strings.ToLower(v.title()))
}

func (v View) requestLine(news string) Message { return v.lineTo("Its first message", news) }

// lineTo names a request, and links to its page and to the message with its details.
func (v View) lineTo(message, news string) Message {
	v = v.masked()
	const end = " has the details."
	before, after := "Your request ", " "+news+". "
	if v.form != nil {
		before += "“" + describe.ShortInOrder(v.form.Title, roomTitle) + "” ("
		after = ")" + after
	}
	id := approvals.ShortenID(v.Ticket.ID)
	line := slackgo.NewRichTextSection(literal(before), linked(id, v.pageOf(v.Ticket.ID)), literal(after), linked(message, v.Permalink), literal(end))
	// Slack refuses an edit that removes the rich text of a message, and this line can replace a longer notice.
	return Message{Text: entities.Replace(before + id + after + message + end), Blocks: []slackgo.Block{rich(blockOutcome, line)}}
}

// linked returns a link in rich text, or only its label if the address cannot be a link.
func linked(label, address string) slackgo.RichTextSectionElement {
	if !linkable(address) {
		return literal(label)
	}
	return slackgo.NewRichTextSectionLinkElement(address, label, nil)
}
