package render

import (
	slackgo "github.com/slack-go/slack"
)

// RepeatNotice tells a requester to run their command again, because the approved call awaits a request.
func RepeatNotice(v View) Message {
	const title = "Approved, run it again"
	t := v.Ticket
	return Message{Text: v.sentenceOf(title), Blocks: []slackgo.Block{
		header(v.headlineOf(title)),
		section(blockOutcome, v.approved()+" *Run the same command again before "+date(t.ExecuteBy)+".* The call from *"+
			mrkdwn(t.Caller, roomName)+"* is sent only when the same request comes again. Nothing has been sent."),
		rich(blockRequest, append(v.summaryFields(), preformatted(v.line(roomLine)))...),
		contextLine(blockHash, v.footer()),
	}}
}

// onRepeat tells approvers that their approval alone may not send the call. It returns "" for other tickets.
func (v View) onRepeat() string {
	if !v.Ticket.SentOnRepeat() {
		return ""
	}
	return "If the requester has stopped waiting, the call is sent only when they repeat it. "
}
