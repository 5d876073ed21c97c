package render

import (
	"fmt"
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/text/plural"
)

// ActionStop opens the dialog that stops a call with an approval, or withdraws a request. It is also that dialog's callback id.
const ActionStop = "cs.stop"

const (
	blockStop = "stop"
	// maxBatchStops is how many calls have a Stop button in a batch's message.
	maxBatchStops = 10
)

// offersStop reports whether a message has a Stop button: the call is approved and not sent yet, or its reader can take
// an approval back. In a channel, that is any approver.
func (v View) offersStop() bool {
	t := v.Ticket
	switch {
	case !t.State.Open():
		return v.story().Stoppable
	case v.Reader != "":
		return t.ApprovedBy(v.Reader, v.Directory)
	}
	return slices.ContainsFunc(t.Decisions, func(d approvals.Decision) bool { return d.Verdict != approvals.Deny })
}

// stopBlocks returns the Stop button in a block of its own, if the message has one.
func (v View) stopBlocks() []slackgo.Block {
	if !v.offersStop() || !ValidHandle(v.Handle) {
		return nil
	}
	return []slackgo.Block{slackgo.NewActionBlock(blockStop, v.stopButton())}
}

func (v View) stopButton() *slackgo.ButtonBlockElement {
	text := "Stop…"
	if v.withdraws() {
		text = "Withdraw…"
	}
	return slackgo.NewButtonBlockElement(ActionStop, v.carried(v.Handle), plainText(text))
}

// withdraws reports whether the reader's cancel would withdraw the request, and not stop the call.
func (v View) withdraws() bool { return v.Ticket.State.Open() && !v.offersStop() }

func (v View) stopModal() ModalView {
	effect := "The call is cancelled and will not be sent."
	if v.withdraws() {
		return v.modal(ActionStop, "Withdraw this request", "Withdraw", section(blockOutcome, effect),
			typing(ReasonBlock, "Reason (shown to the approvers and kept in the audit log)", MaxReason, true))
	}
	if v.Ticket.AwaitsRetry() {
		effect = "The call will not be sent again."
	}
	return v.modal(ActionStop, "Stop this call", "Stop", section(blockOutcome, effect+" A new request needs approval again."),
		typing(ReasonBlock, "Reason (sent to the requester and kept in the audit log)", MaxReason, true))
}

// NotStopped tells a user, in plain text, that their stop came after the call was sent or the ticket had ended.
func NotStopped(v View) string {
	a := v.story()
	switch {
	case a.End == nil:
		return "It is too late to stop this call: it is being sent. Its card will show the outcome."
	case a.Send == approvals.SendStateSent:
		return "It is too late to stop this call: it was sent."
	case a.Send == approvals.SendStateUnknown:
		return "It is too late to stop this call: it may have been sent."
	}
	return "This request has already ended, and nothing was sent. Its card says why."
}

// StoppableIn returns the ids of the tickets that get a Stop button in a batch's message.
func StoppableIn(b Batch) (ids []string) {
	for _, t := range b.stoppableTickets() {
		if len(ids) < maxBatchStops {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// WithStoppable returns the batch with the views of the tickets in [StoppableIn], each with the handle of its own card.
func WithStoppable(b Batch, views []View) Batch {
	b.stoppable = views
	return b
}

func (b Batch) stoppableTickets() []approvals.Ticket {
	return slices.DeleteFunc(slices.Clone(b.Tickets), func(t approvals.Ticket) bool { return !b.viewOf(t).offersStop() })
}

// stopBlocks lists the calls of a batch that have an approval and are not sent yet, each with a Stop button.
func (b Batch) stopBlocks() (out []slackgo.Block) {
	for i, v := range b.stoppable {
		text := "Approved: " + v.shortTitle() + " (" + v.Ticket.ID + ")"
		if v.Ticket.State.Open() {
			text = "Waits for more approvals: " + v.shortTitle() + " (" + v.Ticket.ID + ")"
		}
		if w := story.WaitOf(v.Ticket, v.Delay, v.Now); w != nil && w.Unusual {
			text += ". It waits because " + w.Why + "."
		}
		row := newSection(fmt.Sprintf("%s:%d", blockStop, i), plainText(text))
		row.Accessory = slackgo.NewAccessory(v.stopButton())
		out = append(out, row)
	}
	if rest := len(b.stoppableTickets()) - len(out); rest > 0 && len(out) > 0 {
		out = append(out, contextLine(blockStop, plural.Count(rest, "more call", "more calls")+" can be stopped in the console."))
	}
	return out
}
