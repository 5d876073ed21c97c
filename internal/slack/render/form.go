package render

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/form"
	"countersign/internal/text/plural"
)

const (
	// ActionOpenForm opens the form that its value names. A suffix tells the buttons of one block apart.
	ActionOpenForm = "cs.open_form"
	// AllForms is the value that opens the list of all forms.
	AllForms = "*"
	// ActionChange opens the form of a ticket with its values.
	ActionChange = "cs.change"
	// ActionAgain opens a new form with the values of a ticket that had no effect.
	ActionAgain = "cs.again"
	// CallbackForm is the callback id of a form.
	CallbackForm = "cs.form"
	// CallbackForms is the callback id of the list of all forms.
	CallbackForms = "cs.forms"
)

// formInputPrefix begins the block id of a form's input. The input's name follows.
const formInputPrefix = "field:"

// NoOption is the value of the option that clears an optional menu. Slack may offer no other way.
const NoOption = "cs:none"

// inputID returns the block id of an input. Each update of the dialog has new ids. With the old ones, Slack can report a
// prefilled value as null.
func inputID(s form.Sheet, name string) string {
	if s.Redrawn == 0 {
		return formInputPrefix + name
	}
	return fmt.Sprintf("%s%s:%d", formInputPrefix, name, s.Redrawn)
}

// InputName returns the name of the input with a block id. It returns false for any other block.
func InputName(blockID string) (string, bool) {
	rest, ok := strings.CutPrefix(blockID, formInputPrefix)
	name, _, _ := strings.Cut(rest, ":")
	return name, ok
}

// maxListedForms is how many forms a message or the Home tab has buttons for.
const maxListedForms = 12

// FormLink is a form in a list.
type FormLink struct{ Name, Title string }

// formButtons lays out a button for each form. With more than most, the last one opens the list of all.
func formButtons(forms []FormLink, most int) (blocks []slackgo.Block) {
	if len(forms) > most {
		forms = append(slices.Clip(forms[:most-1]), FormLink{AllForms, "All " + plural.Number(len(forms)) + " forms…"})
	}
	for chunk := range slices.Chunk(forms, maxActions) {
		var buttons []slackgo.BlockElement
		for i, f := range chunk {
			buttons = append(buttons, slackgo.NewButtonBlockElement(fmt.Sprintf("%s:%d", ActionOpenForm, i), f.Name, plainText(f.Title)))
		}
		blocks = append(blocks, slackgo.NewActionBlock(fmt.Sprintf("forms:%d", len(blocks)), buttons...))
	}
	return blocks
}

// FormList renders forms as the reply to a command, below a plain text.
func FormList(text string, forms []FormLink) Message {
	m := Saying(text)
	m.Blocks = append(m.Blocks, formButtons(forms, maxListedForms)...)
	return m
}

// FormsModal renders the list of all forms.
func FormsModal(forms []FormLink) ModalView {
	m := Notice("Choose a form.")
	m.CallbackID, m.Title = CallbackForms, plainText("New request")
	m.Blocks.BlockSet = append(m.Blocks.BlockSet, formButtons(forms, len(forms))...)
	return m
}

// FormModal renders a form with what was entered. Slack marks inputs only in the response to a submit, so any mistakes are
// listed at the top.
func FormModal(s form.Sheet) ModalView {
	text := "The call is sent only after it is approved."
	if s.Replaces != "" {
		text = "The changed request replaces " + s.Replaces + ", and its approvers are asked again."
	}
	if len(s.Mistakes) > 0 {
		text = "Not submitted. " + s.MistakeList()
	}
	var inputs []slackgo.Block
	for _, f := range s.Inputs() {
		inputs = append(inputs, formInput(f, inputID(s, f.Name), s.Entered[f.Name]))
	}
	m := Notice(text)
	m.CallbackID, m.PrivateMetadata = CallbackForm, string(encode(s.Opening))
	m.Title, m.Submit, m.Close = plainText(s.Title), plainText("Submit"), plainText("Cancel")
	m.Blocks.BlockSet = append(m.Blocks.BlockSet, inputs...)
	return m
}

// FormRedrawn is [FormModal] for an update of a dialog that has shown the form.
func FormRedrawn(s form.Sheet) ModalView {
	s.Redrawn++
	return FormModal(s)
}

// formInput renders a field. A number is typed as text, because Slack's number input would not say how it read a comma.
func formInput(f form.Field, id, entered string) slackgo.Block {
	var element slackgo.BlockElement
	switch {
	case len(f.Choices()) > 0:
		element = formMenu(f, entered)
	case f.Type == form.Date:
		picker := slackgo.NewDatePickerBlockElement(InputAction)
		_, picker.InitialDate, _ = f.Read(entered)
		element = picker
	default:
		element = slackgo.NewPlainTextInputBlockElement(nil, InputAction).WithMultiline(f.Multiline()).WithInitialValue(entered)
	}
	var hint *slackgo.TextBlockObject
	if f.Hint() != "" {
		hint = plainText(f.Hint())
	}
	return slackgo.NewInputBlock(id, plainText(f.Caption()), hint, element).WithOptional(f.Optional)
}

// maxMenuOptions is how many options a menu, or a group within it, can have.
const maxMenuOptions = 100

func formMenu(f form.Field, entered string) slackgo.BlockElement {
	choices := f.Choices()
	if f.Optional {
		choices = slices.Insert(choices, 0, form.Option{Value: NoOption, Label: "(none)"})
	}
	menu := slackgo.NewOptionsSelectBlockElement(slackgo.OptTypeStatic, nil, InputAction)
	for _, o := range choices {
		option := slackgo.NewOptionBlockObject(o.Value, plainText(o.Label), nil)
		menu.Options = append(menu.Options, option)
		if o.Value == entered {
			menu.InitialOption = option
		}
	}
	if all := menu.Options; len(all) > maxMenuOptions { // the option for none is one too many
		menu.Options = nil
		menu.OptionGroups = []*slackgo.OptionGroupBlockObject{
			slackgo.NewOptionGroupBlockElement(plainText("No value"), all[0]),
			slackgo.NewOptionGroupBlockElement(plainText("Options"), all[1:]...),
		}
	}
	return menu
}

// ParseOpening returns the opening in a form's private_metadata.
func ParseOpening(metadata string) (o form.Opening, ok bool) {
	ok = len(metadata) <= maxMetadata && json.Unmarshal([]byte(metadata), &o) == nil && o.Valid()
	return o, ok
}

// AckMistakes returns the response to a submit that keeps a form open, and shows each mistake at its input. That of the
// form as a whole is shown below the last input, next to the button. Send it like [AckError].
func AckMistakes(s form.Sheet) []byte {
	if s.Stale {
		return AckView(FormRedrawn(s))
	}
	errors := make(map[string]string)
	for _, f := range s.Inputs() {
		text := s.Mistakes[f.Name]
		if whole := s.Mistakes[""]; f.Name == form.Why && whole != "" {
			text = strings.TrimSpace(text + " Not submitted. " + whole)
		}
		if text != "" {
			errors[inputID(s, f.Name)] = describe.ShortText(text, 500)
		}
	}
	return encode(map[string]any{"response_action": "errors", "errors": errors})
}

// AckView returns the response to a submit that replaces the modal.
func AckView(view ModalView) []byte {
	return encode(map[string]any{"response_action": "update", "view": view})
}

// Submitted tells a person, in plain text, which ticket their form has and how its values were read. other means that an
// earlier submit with other values opened it.
func Submitted(s form.Sheet, t approvals.Ticket, other bool) string {
	text := "Your request is submitted as " + t.ID + "."
	if other {
		text = "You had already submitted this form with other values, as " + t.ID + ". This submit changed nothing."
	}
	text += " Type /approvals mine to follow, change or withdraw it.\n"
	t, found := display.ForMessage(t)
	if form.Hidden(t.Plan) || found.Sensitive {
		return text
	}
	for _, f := range s.Fields {
		text += "\n" + f.Caption() + ": " + describe.ShortLine(f.Shown(t.Call.FormValues[f.Name]), 100)
	}
	return text
}
