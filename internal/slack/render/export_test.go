package render

import (
	"slices"

	slackgo "github.com/slack-go/slack"
)

// Offers reports whether the card has a button or a menu item for action and shows enough for that action. It is false for Approve and
// Break glass if the card does not show the whole request. Approve then only opens the full view.
func Offers(v View, action string) bool {
	if (action == ActionApprove || action == ActionBreakGlass) && !ShowsAll(v) {
		return false
	}
	for _, b := range Card(v).Blocks {
		actions, ok := b.(*slackgo.ActionBlock)
		if !ok {
			continue
		}
		for _, e := range actions.Elements.ElementSet {
			if button, ok := e.(*slackgo.ButtonBlockElement); ok && button.ActionID == action {
				return true
			}
			if menu, ok := e.(*slackgo.OverflowBlockElement); ok && slices.ContainsFunc(menu.Options, func(o *slackgo.OptionBlockObject) bool {
				offered, _ := ParseOption(o.Value)
				return offered == action
			}) {
				return true
			}
		}
	}
	return false
}
