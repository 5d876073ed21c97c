package render

import (
	"strings"

	slackgo "github.com/slack-go/slack"
)

// ActionMenu is the action id of a card's overflow menu. The value of an option is the action that it stands for, a
// space, and the value that a button would carry. A choice is handled exactly like a click on such a button.
const ActionMenu = "cs.more"

// menu returns the overflow menu of an open card. Slack allows five options.
func (v View) menu(shown exhibit) slackgo.BlockElement {
	options := []*slackgo.OptionBlockObject{v.option(ActionView, "View full request")}
	if shown.obstacle == "" && v.offersGrant() && !v.grantBegun() {
		options = append(options, v.option(ActionSimilar, "Approve similar calls…"))
	}
	if shown.obstacle == "" && v.Ticket.Plan.BreakGlass != nil {
		options = append(options, v.option(ActionBreakGlass, "Break glass…"))
	}
	switch mayWithdraw := v.Reader == "" && len(v.requesters()) > 0; {
	case v.offersStop() && mayWithdraw:
		options = append(options, v.option(ActionStop, "Stop or withdraw…"))
	case v.offersStop():
		options = append(options, v.option(ActionStop, "Stop…"))
	case mayWithdraw:
		options = append(options, v.option(ActionStop, "Withdraw my request…"))
	}
	return slackgo.NewOverflowBlockElement(ActionMenu, options...)
}

func (v View) option(action, text string) *slackgo.OptionBlockObject {
	return slackgo.NewOptionBlockObject(action+" "+v.carried(v.Handle), plainText(text), nil)
}

// ParseOption splits the value of an option.
func ParseOption(value string) (action, carried string) {
	action, carried, _ = strings.Cut(value, " ")
	return action, carried
}
