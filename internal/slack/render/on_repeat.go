package render

import (
	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
	"countersign/internal/call/repeat"
	"countersign/internal/mcp/toolcall"
)

// RepeatNotice tells a requester to run their command again, because the approved call awaits a request.
func RepeatNotice(v View) Message {
	t := v.Ticket
	title, advice := "Approved, run it again", "*Run the same command again before "+date(t.ExecuteBy)+".* The call from *"+
		mrkdwn(t.Caller, roomName)+"* is sent only when the same request comes again."
	if toolcall.ByAgent(t) {
		title, advice = "Approved, the agent must call again", "*Have the agent repeat its call before "+date(t.ExecuteBy)+".* The call from *"+
			mrkdwn(t.Caller, roomName)+"* is sent only when the same call comes again."
	}
	if why := repeat.Unrepeatable(t.Call); why != "" {
		title, advice = "Approved, but not sent", "*The call from "+mrkdwn(t.Caller, roomName)+" must be approved while the command waits.* "+
			why+", so another run needs a new approval. Have an approver ready for it."
	}
	unsent := "Nothing has been sent."
	if v.story().Restored {
		unsent = restoreWarning
	} else if t.AwaitsRetry() {
		unsent = describe.Capital(t.Attempts.Summary()) + "."
	}
	unsent += " If the request is still waiting, you need not do anything."
	blocks := append([]slackgo.Block{header(v.headlineOf(title)), section(blockOutcome, v.approved()+" "+advice+" "+unsent)}, v.closedRequest()...)
	return Message{Text: v.sentenceOf(title), Blocks: append(blocks, contextLine(blockHash, "Ticket "+v.footer()))}
}

// WithWaitingRequester returns the view of a ticket whose request is still connected, if waits is true.
func WithWaitingRequester(v View, waits bool) View {
	v.requesterWaits = waits
	return v
}

// onRepeat is [describe.OnRepeat] and a space. It is "" for other tickets, and while an approval would not be late.
func (v View) onRepeat() string {
	inTime := v.requesterWaits && repeat.Unrepeatable(v.Ticket.Call) == ""
	if !v.Ticket.SentOnRepeat() || inTime {
		return ""
	}
	return describe.OnRepeat(v.Ticket.Call) + " "
}

// awaitedRequest says when an approved call that awaits a request is sent.
func (v View) awaitedRequest() string {
	if repeat.Unrepeatable(v.Ticket.Call) != "" {
		return "The call is sent only if the command is still waiting. Another run needs a new approval."
	}
	return "The call is sent if its request is waiting, or is repeated before " + date(v.Ticket.ExecuteBy) + "."
}
