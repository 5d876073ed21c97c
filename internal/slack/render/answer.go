package render

import (
	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// MaxAnswer bounds an answer typed into a modal, in characters. Slack's limit is lower than [approvals.MaxAnswer].
const MaxAnswer = min(3000, approvals.MaxAnswer)

// AnswerModal shows the open question and asks the requester for an answer.
func AnswerModal(v View) slackgo.ModalViewRequest {
	m := v.modal(CallbackAnswer, "Answer a question", "Send answer", section(blockOutcome, describe.AnswerChangesNothing+" "+v.howToChange()),
		typing(AnswerBlock, "Answer (shown to the approvers and kept in the audit log)", MaxAnswer, true))
	if q := v.Ticket.Question; q != nil {
		asked := rich(blockNotes, v.byline("", q.Person, " asks: "), quote(describe.ShortText(orDash(q.Text), roomThread)))
		m.Blocks.BlockSet = append(m.Blocks.BlockSet[:1:1], append([]slackgo.Block{asked}, m.Blocks.BlockSet[1:]...)...)
	}
	return m
}

// AnswerRequest renders a question as a direct message to a requester. It has an Answer button while the question is
// open, and shows the answer afterwards.
func AnswerRequest(v View, q approvals.Question) Message {
	q = v.secrets().Question(q)
	title := "Question about your request"
	said := []slackgo.RichTextElement{v.byline("", q.Person, " asks: "), quote(describe.ShortText(orDash(q.Text), roomThread))}
	if q.Answer != "" {
		title = "Question answered"
		said = append(said, label("Answer: "), quote(describe.ShortText(q.Answer, roomThread/2)))
	}
	m := Message{Text: v.sentenceOf(title), Blocks: []slackgo.Block{
		header(v.headlineOf(title)),
		rich(blockRequest, preformatted(v.Line(roomLine))),
		rich(blockNotes, said...),
		section(blockOutcome, v.answering(q)),
		contextLine(blockHash, "Ticket "+v.footer()),
	}}
	if v.form != nil {
		title += ": " + describe.ShortInOrder(v.form.Title, roomName)
		m.Text, m.Blocks[0] = entities.Replace(title), header(title)
		m.Blocks[1] = v.formValues()
		m.Blocks[4] = contextLine(blockHash, v.ticketLink())
	}
	if v.answerable(q) && ValidHandle(v.Handle) {
		answer := slackgo.NewButtonBlockElement(ActionAnswer, v.carried(v.Handle), plainText("Answer…")).WithStyle(slackgo.StylePrimary)
		m.Blocks = append(m.Blocks, slackgo.NewActionBlock(blockActions, append([]slackgo.BlockElement{answer}, v.changeButton()...)...))
	}
	return m
}

// howToChange tells a requester how to ask for other values.
func (v View) howToChange() string {
	if v.Ticket.Plan.Form() != "" {
		return "To use another value, close this and click *Change…*."
	}
	return "To use another value, submit a new request with " + code("supersedes", 20) + "."
}

// answerable reports whether q is the ticket's open question.
func (v View) answerable(q approvals.Question) bool {
	open := v.Ticket.Question
	return v.Ticket.State == approvals.NeedsInfo && open != nil && q.Answer == "" &&
		open.Person == q.Person && open.Text == q.Text && open.AskedAt.Equal(q.AskedAt)
}

// answering describes the state of the question and what happens next.
func (v View) answering(q approvals.Question) string {
	switch {
	case q.Answer != "" && v.Ticket.State.Open():
		return "The question was answered. Approvers can now decide. " + v.unsent()
	case q.Answer != "":
		return "The question was answered."
	case v.answerable(q):
		text := "To reply, click *Answer…*. Countersign does not read messages that you type here. " + v.unsent() + " Reminders and escalation pause until the question is answered. The request still expires " + date(v.Ticket.ExpiresAt) + "."
		if v.Ticket.Plan.Form() != "" {
			return text
		}
		return text + " A program can answer with " + code("POST /v1/tickets/"+v.Ticket.ID+"/answers", 80) + "."
	default:
		return "The question is closed. No answer is needed."
	}
}
