package render

import (
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// AsBatch returns a view whose row in a list stands for several tickets of one batch. The view's own ticket is among them.
func AsBatch(v View, tickets []approvals.Ticket) View {
	v.batch = tickets
	return v
}

// requestsIn counts the tickets that some rows stand for.
func requestsIn(items []HomeItem) (n int) {
	for _, item := range items {
		n += max(len(item.View.batch), 1)
	}
	return n
}

// batchRow renders a batch as one row of a list. Its button opens the same dialog as the batch's message.
func (v View) batchRow(id, handle string) []slackgo.Block {
	title := plural.Count(len(v.batch), "call", "calls") + " from " + describe.ShortLine(v.Ticket.Caller, roomName)
	first := slices.MinFunc(v.batch, func(a, b approvals.Ticket) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
	text := "*Approval needed*" + factSeparator + "rule " + code(v.Ticket.Plan.Rule, roomName) + "\nthe first expires " + date(first.ExpiresAt)
	if sums := totals("Total", v.batch); sums != "" {
		text = sums + "\n" + text
	}
	if link := v.permalink("Open its message"); link != "" {
		text += factSeparator + link
	}
	facts := newSection(id, ours(text))
	if ValidHandle(handle) {
		facts.Accessory = slackgo.NewAccessory(slackgo.NewButtonBlockElement(ActionApproveBatch, v.carried(handle), plainText("Review all")))
	}
	return []slackgo.Block{rich(id+":req", label(title)), facts}
}
