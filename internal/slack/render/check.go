package render

import (
	"fmt"
	"time"

	slackgo "github.com/slack-go/slack"
)

// ActionCheck is the button of the test card of countersign slack check, and the callback id of its dialog.
const ActionCheck = "cs.check"

// CheckRows are the block ids of the dialog's rows. The operator leaves the first selected, and clears the second.
var CheckRows = []string{"row:0", "row:1"}

// CheckCard renders the test card, with each kind of block and element that a real card has. bot is the app's member ID,
// and now the time to show. Without a handle it has no buttons.
func CheckCard(handle, status, bot string, now time.Time) Message {
	by := slackgo.NewRichTextSection(slackgo.NewRichTextSectionUserElement(bot, nil), bold(" posted this for "), monospace("countersign slack check"))
	m := Message{Text: "Countersign test card: " + mrkdwn(status, roomLine), Blocks: []slackgo.Block{
		header("Test card"),
		section(blockOutcome, mrkdwn(status, roomLine)),
		rich(blockRequest, label("This is not a request."), quote("It opens no ticket, and sends no call."), preformatted("GET /nothing"), by),
		smallPrint(blockCall, plainText, []string{"An operator is testing the connection to Slack."}),
		contextLine(blockFacts, "Posted by "+mention(bot)+" "+date(now)),
	}}
	if handle == "" {
		return m
	}
	button := func(text string) *slackgo.ButtonBlockElement {
		b := slackgo.NewButtonBlockElement(ActionCheck, handle, plainText(text))
		b.AccessibilityLabel = text
		return b
	}
	confirm := slackgo.NewConfirmationBlockObject(plainText("Open the test dialog?"), plainText("Nothing is approved."), plainText("Open"), plainText("Go back"))
	menu := slackgo.NewOverflowBlockElement(ActionMenu, slackgo.NewOptionBlockObject(ActionCheck+" "+handle, plainText("Open the test dialog"), nil))
	m.Blocks = append(m.Blocks,
		slackgo.NewActionBlock(blockActions, button("Open the test dialog").WithStyle(slackgo.StylePrimary), menu),
		slackgo.NewActionBlock(blockStop, button("Open it after a confirmation").WithStyle(slackgo.StyleDanger).WithConfirm(confirm.WithStyle(slackgo.StylePrimary))))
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
