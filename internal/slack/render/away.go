package render

import (
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

const (
	// ActionAway opens the form for an absence, and is that form's callback id.
	ActionAway = "cs.away"
	// ActionBack ends an absence.
	ActionBack = "cs.back"
)

// The inputs of the form for an absence.
const (
	FirstDay = "first_day"
	LastDay  = "last_day"
)

// Away is a person's entered absence, or the lack of one.
type Away struct {
	absence.Dates
	Person    string
	Directory approvals.Directory
	Now       time.Time
	// NoDelegate tells the person what to ask an operator for. It is "" if they have a delegate.
	NoDelegate string
	// Short names the rules that the absence leaves with too few approvers.
	Short []string
}

// Status says in plain text whether the person is away, and who decides in their place.
func (a Away) Status() string {
	delegate := a.Directory.Delegates[a.Person]
	var text string
	switch {
	case a.NoDelegate != "" && a.Ahead(a.Now):
		text = "Your absence " + a.Span() + " has no effect. " + a.NoDelegate
	case a.NoDelegate != "":
		text = a.NoDelegate
	case a.Begun(a.Now):
		text = "You are away " + a.Span() + ". Meanwhile, " + delegate + " decides in your place."
	case a.Ahead(a.Now):
		text = "You will be away " + a.Span() + ". Meanwhile, " + delegate + " decides in your place."
	default:
		text = "You have entered no absence. During one, " + delegate + " decides in your place."
	}
	return a.WithCaveats(text, a.Person)
}

// WithCaveats adds [absence.Dates.Caveats] for a reader to a text.
func (a Away) WithCaveats(text, reader string) string {
	if len(a.Short) > 0 {
		text += "\nThe absence leaves too few approvers for " + plural.Names(a.Short, 10) + ", so those requests are refused meanwhile. " +
			"Ask an operator for another delegate, or for a further approver."
	}
	return strings.Join(append([]string{text}, a.Caveats(a.Directory, a.Person, reader, a.Now)...), "\n")
}

// AwayModal renders the form for an absence. Without a delegate, it has no inputs.
func AwayModal(a Away) ModalView {
	m := Notice(a.Status())
	m.CallbackID, m.Title = ActionAway, plainText("Away")
	if a.Ahead(a.Now) {
		back := slackgo.NewButtonBlockElement(ActionBack, "back", plainText("I'm back"))
		note := contextLine("one", "You can have one absence. *I'm back* ends or cancels it, and other days replace it.")
		m.Blocks.BlockSet = append(m.Blocks.BlockSet, slackgo.NewActionBlock("back", back), note)
	}
	if a.NoDelegate != "" {
		return m
	}
	m.Submit, m.Close = plainText("Save"), plainText("Cancel")
	m.Blocks.BlockSet = append(m.Blocks.BlockSet,
		dayInput(FirstDay, "First day", a.First, nil),
		dayInput(LastDay, "Last day", a.Last, plainText("Both days count, in your time zone in Slack.")))
	return m
}

func dayInput(name, caption, day string, hint *slackgo.TextBlockObject) slackgo.Block {
	picker := slackgo.NewDatePickerBlockElement(InputAction)
	picker.InitialDate = day
	return slackgo.NewInputBlock(formInputPrefix+name, plainText(caption), hint, picker)
}

// AwayOffer renders the reply to a command whose form did not open in time.
func AwayOffer(a Away) Message {
	return Message{Text: "Away", Blocks: []slackgo.Block{a.row()}}
}

// row renders the status with the button that opens the form.
func (a Away) row() slackgo.Block {
	if !a.Ahead(a.Now) { // the form names them
		a.Short = nil
	}
	status := a.Status()
	if a.NoDelegate != "" && !a.Ahead(a.Now) { // the form has the advice
		status = a.WithCaveats("You have no delegate for an absence.", a.Person)
	}
	row := newSection("away", plainText(describe.ShortText(status, 2900)))
	row.Accessory = slackgo.NewAccessory(slackgo.NewButtonBlockElement(ActionAway, "away", plainText("Away…")))
	return row
}

// AbsenceChanged renders the message about a change, for the person or else for their delegate. It says what happened,
// because it is never updated. short is as in [Away].
func AbsenceChanged(e absence.Event, person string, dir approvals.Directory, forPerson bool, short ...string) Message {
	who, whose, delegate := dir.DisplayName(person), "their", "you decide"
	reader := e.Delegate
	if forPerson {
		who, whose, delegate = "You", "your", e.Delegate+" decides"
		reader = person
	}
	a := Away{Person: person, Directory: dir, Now: e.At}
	var text string
	switch {
	case e.Ended && e.Begun(e.At):
		text = who + " came back, and ended " + whose + " absence " + e.Span() + "."
	case e.Ended:
		text = who + " cancelled " + whose + " absence " + e.Span() + "."
	default:
		a.Dates, a.Short = e.Dates, short
		text = who + " entered an absence " + e.Span() + ". Meanwhile, " + delegate + " in " + whose + " place."
	}
	if e.Replaces != nil {
		text += " It replaces the absence " + e.Replaces.Span() + "."
	}
	if forPerson {
		text += " If that was not you, tell an operator."
	}
	return Saying(a.WithCaveats(text, reader))
}
