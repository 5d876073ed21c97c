package render

import (
	"fmt"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/form"
)

// ActionCheck is the button of the test card of countersign slack check, and the callback id of its dialog.
const ActionCheck = "cs.check"

// CheckRows are the block ids of the dialog's rows. The operator leaves the first selected, and clears the second.
var CheckRows = []string{"row:0", "row:1"}

// The states of a row of the dialog, or of an input of the form, as the service received it.
const (
	CheckSelected = "selected"
	CheckCleared  = "cleared"
	CheckOmitted  = "omitted"
	// CheckAltered is a prefilled input with another value.
	CheckAltered = "altered"
)

// CheckFollowed reports whether the operator has submitted the dialog with only the second row cleared. A row that Slack
// left out was either cleared or not touched. toggled is set if a checkbox was changed.
func CheckFollowed(rows []string, toggled bool) bool {
	if len(rows) != 2 || rows[0] == CheckCleared || rows[1] == CheckSelected {
		return false
	}
	return rows[1] == CheckCleared || toggled || rows[0] == CheckSelected
}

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

// largeAck is the size of the view in [CheckLargeView], in bytes of JSON. A list of requests can be as large.
const largeAck = 19_500

// CheckLargeView renders a dialog that nearly fills an acknowledgement in Socket Mode. slack check finds it by externalID,
// and replaces it with [CheckForm].
func CheckLargeView(externalID string) ModalView {
	const filler = "This text only makes the acknowledgement large. "
	m := Notice("A form replaces this text in a moment.")
	m.ExternalID = externalID
	for len(encode(m)) < largeAck-200 {
		text := strings.Repeat(filler, min((largeAck-len(encode(m))-100)/len(filler), maxSectionText/len(filler)))
		m.Blocks.BlockSet = append(m.Blocks.BlockSet, newSection(fmt.Sprintf("filler:%d", len(m.Blocks.BlockSet)), plainText(text)))
	}
	return m
}

// CallbackCheckForm is the callback id of [CheckForm].
const CallbackCheckForm = "cs.check_form"

// CheckFields are the inputs of [CheckForm]. The operator leaves those with a default as they are.
var CheckFields = []form.Field{
	{Name: "kept", Label: "Prefilled text", Type: form.Text, Default: `Zoë & <Co> "1,50" *100%*`, Help: "Leave this as it is."},
	{Name: "typed", Label: "Text", Type: form.Text, Lines: true, Help: "Type anything."},
	{Name: "chosen", Label: "Menu", Type: form.Choice, Options: []string{"One", "Two"}, Help: "Choose any option."},
	{Name: "day", Label: "Date", Type: form.Date, Help: "Choose any day."},
}

// CheckForm renders the form of slack check --full. Its inputs are built like those of a real form.
func CheckForm(handle string) ModalView {
	m := Notice("Fill in this form, and submit it. Nothing is requested.")
	m.CallbackID = CallbackCheckForm
	m.PrivateMetadata = pointer{handle}.encode()
	m.Title, m.Submit, m.Close = plainText("Test form"), plainText("Submit"), plainText("Cancel")
	for _, f := range CheckFields {
		m.Blocks.BlockSet = append(m.Blocks.BlockSet, formInput(f, formInputPrefix+f.Name, f.Default))
	}
	return m
}

// CheckLastSteps tells the operator what follows [CheckForm].
const CheckLastSteps = "Close the dialog, and open this app's Home tab. Then type /approvals in a channel, or the name that you gave that command."
