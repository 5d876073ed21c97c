package render

import (
	"cmp"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
)

// BlockUnconfirmed is the block id of the buttons of a card that was drawn with [View.Unconfirmed]. Such a card lacks the
// address, so its Approve button only opens the full view, also in a process that could have drawn the whole card. A card
// without room for its whole briefing has it too.
const BlockUnconfirmed = "unconfirmed"

// buttons returns the buttons and the menu of an open card. Approve and Break glass are omitted if even the full view cannot show
// the request.
func (v View) buttons(shown exhibit) slackgo.Block {
	if !ValidHandle(v.Handle) {
		return nil
	}
	var out []slackgo.BlockElement
	id := naming(blockActions, v.items().Graves())
	if v.crowded {
		id = BlockUnconfirmed
	}
	switch shown.obstacle {
	case "":
		out = append(append(out, v.approveButton(shown)), v.similarButton()...)
	case checks.Unconfirmed:
		out, id = append(out, v.approveButton(shown)), BlockUnconfirmed
	}
	out = append(out, v.denyButton())
	if v.takesQuestion() {
		out = append(out, slackgo.NewButtonBlockElement(ActionAsk, v.carried(v.Handle), plainText("Ask for details…")))
	}
	return slackgo.NewActionBlock(id, append(out, v.menu(shown))...)
}

// takesQuestion reports whether an approver can ask for details now.
func (v View) takesQuestion() bool {
	return v.Ticket.State == approvals.Pending && v.Ticket.Questions < approvals.MaxQuestions
}

// approveButton has a confirmation dialog, unless the rule turns that off or the button opens the full view.
func (v View) approveButton(shown exhibit) slackgo.BlockElement {
	if stage, ok := v.stage(); ok && stage.Assurance != approvals.AssuranceNone {
		return v.signButton()
	}
	c, word, review := v.Ticket.Call, "Approve", checks.NeedsFullView(v.Subject) || !shown.Complete || v.crowded
	if review {
		word = "Review"
	}
	text := word
	if review {
		text += "…"
	}
	b := slackgo.NewButtonBlockElement(ActionApprove, v.carried(v.Handle), plainText(text)).WithStyle(slackgo.StylePrimary)
	b.AccessibilityLabel = describe.ShortLine(word+" "+cmp.Or(v.Ticket.ShownSummary().Title, describe.Verb(c)+" "+c.Path+" on "+c.Upstream), 75)
	if review || checks.ConfirmMode(v.Confirm) == approvals.ConfirmNone {
		return b
	}
	return b.WithConfirm(slackgo.NewConfirmationBlockObject(plainText("Approve this request?"), plainText(v.confirmation()),
		plainText("Approve"), plainText("Go back")).WithStyle(slackgo.StylePrimary))
}

// signButton links to the page for approving with a passkey. If there is no page, a click gets an explanation.
func (v View) signButton() slackgo.BlockElement {
	b := slackgo.NewButtonBlockElement(ActionApprove, v.carried(v.Handle), plainText("Approve with a passkey…")).WithStyle(slackgo.StylePrimary)
	b.URL = v.pageOf(v.Ticket.ID)
	return b
}

func (v View) viewButton() slackgo.BlockElement {
	return slackgo.NewButtonBlockElement(ActionView, v.carried(v.Handle), plainText("View full request"))
}

// shortTarget returns the address and the query in at most room units. A long address leaves the query half of the room.
func (v View) shortTarget(room int) string {
	address, query := v.Target(), display.Mask(v.Ticket).QueryText()
	if query != "" {
		query = describe.ShortPath("?"+query, max(room/2, room-describe.Units(describe.ShortPath(address, room))))
	}
	return describe.ShortPath(address, room-describe.Units(query)) + query
}

func (v View) denyButton() slackgo.BlockElement {
	return slackgo.NewButtonBlockElement(ActionDeny, v.carried(v.Handle), plainText("Deny…")).WithStyle(slackgo.StyleDanger)
}
