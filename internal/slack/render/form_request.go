package render

import (
	"net/url"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/form"
	"countersign/internal/text/plural"
)

// Size limits of a form's values and of its answer, in UTF-16 units.
const (
	roomValues = 2500
	roomAnswer = 1500
)

// blockAnswer has the words of a form's result.
const blockAnswer = "answer"

// FormView is what the messages to a form's requester show of the form.
type FormView struct {
	Title  string
	Values []form.Value
	Answer form.Answer
	// Readers can read the response in the console. Secret means that no person can.
	Readers []string
	Secret  bool
	// Again is set if the requester can ask again with the same values.
	Again bool
}

// formRequest renders the message that follows a form's request, without its buttons.
func (v View) formRequest() Message {
	title, outcome := v.formOutcome()
	title += ": " + describe.ShortInOrder(v.form.Title, roomName)
	blocks := []slackgo.Block{header(title), v.formValues(), section(blockOutcome, outcome)}
	if text := v.form.Answer.Text; text != "" {
		says := bold(describe.ShortLine(v.Ticket.Call.Upstream, roomName) + " says: ")
		blocks = append(blocks, rich(blockAnswer, slackgo.NewRichTextSection(says, literal(describe.ShortText(text, roomAnswer)))))
	}
	if text := v.formAdvice(); text != "" {
		blocks = append(blocks, section(blockWarnings, text))
	}
	if notes := v.notes(); len(notes) > 0 {
		blocks = append(blocks, rich(blockNotes, notes...))
	}
	return Message{Text: entities.Replace(title), Blocks: append(blocks, contextLine(blockHash, v.ticketLink()))}
}

// formOutcome returns the title and the text about the state of a form's request.
func (v View) formOutcome() (title, text string) {
	const askAgain = "Withdraw this request, and make a new one. "
	t := v.Ticket
	switch {
	case !t.State.Open():
		return v.title(), v.outcome()
	case story.NeedsNewRequest(t):
		return "Withdraw and ask again", ":warning: " + lapseOf(v.lapsed()) + "Too few approvers are left. " + askAgain + v.unsent()
	case t.Stalled != nil:
		return "Your request", v.stalled() + "Your request expires " + date(t.ExpiresAt) + ". " + v.unsent()
	case v.story().Attendance.Unattended:
		return "Your request", v.waitsFor() + "\n:warning: " + describe.Unattended
	}
	return "Your request", v.waitsFor()
}

// formValues renders what the requester entered. The block is never missing, because Slack refuses an edit that removes
// the rich text of a message.
func (v View) formValues() slackgo.Block {
	sentence := func(text string) slackgo.RichTextElement { return slackgo.NewRichTextSection(literal(text)) }
	switch {
	case !v.Ticket.ShreddedAt.IsZero():
		return rich(blockRequest, sentence("Your values were erased."))
	case form.Hidden(v.Ticket.Plan):
		return rich(blockRequest, sentence("Your values are not shown here, because the policy hides some."))
	}
	var fields []approvals.SummaryField
	room := roomValues
	for _, value := range v.form.Values {
		text := strings.Join(strings.Fields(value.Text), " ")
		if room -= roomFieldLabel + len(between) + describe.Units(describe.ShortInOrder(text, roomField)); room < 0 {
			break
		}
		fields = append(fields, approvals.SummaryField{Label: value.Label, Value: text})
	}
	elements := labelled(fields)
	if v.lacksBody() {
		elements = append(elements, sentence("Your values are sensitive, so they are not shown here."))
	}
	if more := len(v.form.Values) - len(fields); more > 0 {
		elements = append(elements, sentence("…and "+plural.Number(more)+" more"))
	}
	why := slackgo.NewRichTextSection(bold("Why: "), literal(orDash(describe.ShortText(v.Ticket.Justification, roomItem))))
	return rich(blockRequest, append(elements, why)...)
}

// formAdvice says where the response is, and what to do about a call in doubt. It can be "".
func (v View) formAdvice() string {
	t, answer := v.Ticket, v.form.Answer
	var sentences []string
	if story.AwaitsFinding(t) {
		sentences = append(sentences, "*Do not ask again* until an operator has checked "+v.upstream()+".")
	}
	if describe.ShortText(answer.Text, roomAnswer) != describe.Spelled(answer.Text) {
		sentences = append(sentences, "The answer is cut here. Read it on "+v.link("the ticket's page")+". To log in, type `/approvals login`.")
	}
	switch {
	case t.Result == nil || !t.ShreddedAt.IsZero():
	case answer.Download && t.Result.Size == 0:
		sentences = append(sentences, "The response is empty.")
	case answer.Download && v.pageOf(t.ID) != "":
		sentences = append(sentences, "<"+v.consolePage("/t/"+t.ID+"/result")+"|View or download the response>")
	case answer.Download:
		sentences = append(sentences, "You can download the response in the console. To log in, type `/approvals login`.")
	case answer.Text != "" && !answer.HasGap:
	case v.form.Secret:
		sentences = append(sentences, "No person can read the response, because it can hold secrets.")
	default:
		sentences = append(sentences, v.whoReads())
	}
	return strings.Join(sentences, " ")
}

// whoReads says who can read a response that the form does not show.
func (v View) whoReads() string {
	text := "An operator can read the response of " + v.upstream()
	others := slices.DeleteFunc(slices.Clone(v.form.Readers), func(name string) bool { return name == v.Reader })
	if len(others) > 0 {
		text += ": ask " + list(v.people(others), " or ")
	}
	if len(others) < len(v.form.Readers) {
		return text + ". You can also read it on " + v.link("the ticket's page") + ", after a login that is not from Slack."
	}
	return text + "."
}

func (v View) upstream() string { return "*" + mrkdwn(v.Ticket.Call.Upstream, roomName) + "*" }

// changeButton returns the button that opens the form of a ticket, or nil unless the reader can change it that way.
func (v View) changeButton() []slackgo.BlockElement {
	if !form.Changeable(v.Ticket) || v.story().Restored || !v.Directory.Was(v.Reader, v.Ticket.OnBehalfOf, v.Ticket.CreatedAt) {
		return nil
	}
	return []slackgo.BlockElement{v.reopenButton(ActionChange, "Change…")}
}

// reopenButton opens the form of a ticket with its values. It leads to the console if Slack must not see them.
func (v View) reopenButton(action, label string) slackgo.BlockElement {
	button := slackgo.NewButtonBlockElement(action, v.carried(v.Handle), plainText(label))
	if form.Hidden(v.Ticket.Plan) {
		button.URL = v.formPage(action)
	}
	return button
}

// formPage returns the console's page for [ActionChange] or [ActionAgain], or "".
func (v View) formPage(action string) string {
	if !approvals.ValidTicketID(v.Ticket.ID) {
		return ""
	}
	parameter := "?again="
	if action == ActionChange {
		parameter = "?replaces="
	}
	return v.consolePage("/forms/" + url.PathEscape(v.Ticket.Plan.Form()) + parameter + v.Ticket.ID)
}

// FormInConsole renders the notice for a click on the button of a form that only the console may prefill.
func FormInConsole(v View, action string) ModalView {
	where := "Open the ticket " + v.ticketLink() + " there."
	if page := v.formPage(action); page != "" {
		where = "<" + page + "|Open the form>"
	}
	m := Notice("The policy hides some of your values, so this form opens only in the console.")
	m.Blocks.BlockSet = append(m.Blocks.BlockSet, section(blockFacts, where+"\nTo log in, close this and type `/approvals login`."))
	return m
}
