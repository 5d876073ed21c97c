package render

import (
	"fmt"

	slackgo "github.com/slack-go/slack"
)

// ActionCheck is the button of the test card of countersign slack check, and the callback id of its dialog.
const ActionCheck = "cs.check"

// CheckRows are the block ids of the dialog's rows. The operator leaves the first selected, and clears the second.
var CheckRows = []string{"row:0", "row:1"}

// CheckCard renders the test card. It uses each kind of block that a real card does. Without a handle it has no button.
func CheckCard(handle, status string) Message {
	m := Message{Text: "Countersign test card: " + mrkdwn(status, roomLine), Blocks: []slackgo.Block{
		header("Test card"),
		section(blockOutcome, mrkdwn(status, roomLine)),
		rich(blockRequest, label("This is not a request."), quote("It opens no ticket, and sends no call."), preformatted("countersign slack check")),
		contextLine(blockFacts, "An operator is testing the connection to Slack."),
	}}
	if handle != "" {
		button := slackgo.NewButtonBlockElement(ActionCheck, handle, plainText("Open the test dialog")).WithStyle(slackgo.StylePrimary)
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockActions, button))
	}
	return m
}

// CheckDialog renders the dialog of the test card. Its rows are built like those of a batch's [List].
func CheckDialog(handle string) ModalView {
	blocks := []slackgo.Block{rich(blockRequest, label("Clear the second row, and submit."))}
	for i, text := range []string{"Leave this row selected", "Clear this row"} {
		box := slackgo.NewCheckboxGroupsBlockElement(ActionSelect, slackgo.NewOptionBlockObject(fmt.Sprintf("%s.%032d", handle, i), plainText(text), nil))
		box.InitialOptions = box.Options
		blocks = append(blocks, slackgo.NewActionBlock(CheckRows[i], box))
	}
	return ModalView{
		Type: slackgo.VTModal, CallbackID: ActionCheck, PrivateMetadata: pointer{handle}.encode(),
		Title: plainText("Test dialog"), Submit: plainText("Submit"), Close: plainText("Cancel"),
		Blocks: slackgo.Blocks{BlockSet: append(blocks, written(CommentBlock, "Comment (not used)", MaxReason, false))},
	}
}
