package render

import (
	"fmt"
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/plural"
)

// The buttons of a batch's message. Each opens a list, whose callback id is the button's action id.
const (
	ActionApproveBatch = "cs.batch.approve"
	ActionDenyBatch    = "cs.batch.deny"
)

// ActionSelect is the action id of a checkbox in a list. Slack reports each change, which needs no handling: the
// submission holds the final state.
const ActionSelect = "cs.batch.select"

const (
	// MaxRows is the most tickets in one list. Each takes at least two of a modal's 100 blocks.
	MaxRows = 47
	// maxListBytes bounds the rows of a list. Slack sends the whole view back, form-encoded, with each interaction.
	maxListBytes = 150_000
	// maxRowBlocks leaves room for the heading, a common notice, the remainder and the comment.
	maxRowBlocks = maxViewBlocks - 5
)

// IsList reports whether a callback id is that of a batch's list.
func IsList(callbackID string) bool {
	return callbackID == ActionApproveBatch || callbackID == ActionDenyBatch
}

// List renders the dialog that a button of a batch's message opens. first is the view of the batch's first card. rows are
// the first of the approver's waiting tickets, and it lists as many as fit. See [Row.Preselected] for which start selected.
func List(first View, action string, rows []Row, waiting int) ModalView {
	verdict, word, input, prompt := approvals.Approve, "Approve", CommentBlock, "Comment (kept in the audit log)"
	if action == ActionDenyBatch {
		verdict, word, input, prompt = approvals.Deny, "Deny", ReasonBlock, "Reason (sent to the requester and kept in the audit log)"
	}
	common := commonNotice(rows)
	listed, n := listBlocks(rows, verdict, common)
	blocks := []slackgo.Block{section(blockWho, listHeading(rows[:n], verdict))}
	if common != "" {
		blocks = append(blocks, section(blockOutcome, common))
	}
	blocks = append(blocks, listed...)
	if n < waiting {
		blocks = append(blocks, section(blockNotes, "Not listed: "+plural.Count(waiting-n, "more call", "more calls")+". Decide these, then open the list again."))
	}
	required := verdict == approvals.Deny && slices.ContainsFunc(rows[:n], func(r Row) bool { return CommentRequired(r.view.Ticket, r.view.Stage, verdict) })
	return ModalView{
		Type: slackgo.VTModal, CallbackID: action, PrivateMetadata: pointer{first.carried(first.Handle)}.encode(),
		Title: plainText(word + " calls"), Submit: plainText(word + " selected"), Close: plainText("Cancel"),
		Blocks: slackgo.Blocks{BlockSet: append(blocks, written(input, prompt, MaxReason, required))},
	}
}

// listHeading says what is listed, and what submitting does.
func listHeading(rows []Row, verdict approvals.Verdict) string {
	tickets := make([]approvals.Ticket, 0, len(rows))
	for _, r := range rows {
		tickets = append(tickets, r.view.Ticket)
	}
	v := rows[0].view
	text := "*" + plural.Count(len(rows), "call", "calls") + "* from *" + mrkdwn(v.Ticket.Caller, roomName) + "* · rule " + code(v.Ticket.Plan.Rule, roomName)
	if sums := totals(tickets); sums != "" {
		text += "\n" + sums
	}
	if verdict == approvals.Deny {
		return text + "\nYou deny each selected call. The others keep waiting."
	}
	return text + "\nYou approve each selected call, and it is sent once it has all its approvals. The others keep waiting."
}

// commonNotice returns the notice that all rows have, or "".
func commonNotice(rows []Row) string {
	if slices.ContainsFunc(rows, func(r Row) bool { return r.notice != rows[0].notice }) {
		return ""
	}
	return rows[0].notice
}

// listBlocks returns the blocks of the first n rows, as many as fit in a modal.
func listBlocks(rows []Row, verdict approvals.Verdict, common string) (out []slackgo.Block, n int) {
	size := 0
	for i, r := range rows[:min(len(rows), MaxRows)] {
		blocks := r.blocks(i, verdict, common)
		if size += len(encode(blocks)); i > 0 && (size > maxListBytes || len(out)+len(blocks) > maxRowBlocks) {
			break
		}
		out, n = append(out, blocks...), i+1
	}
	return out, n
}

// blocks renders a row: a checkbox and a menu, and the request below them. Each row has a checkbox element of its own,
// because an option has no room for a request.
func (r Row) blocks(i int, verdict approvals.Verdict, common string) []slackgo.Block {
	v, detail := r.view, indented(r.detail)
	title := r.Title
	if units(title) > maxButtonText {
		title, detail = title[:cutAt(title, len(title), maxButtonText-1)]+"…", append([]slackgo.RichTextElement{label(r.Title)}, detail...)
	}
	var controls []slackgo.BlockElement
	if r.Approvable || verdict == approvals.Deny {
		option := slackgo.NewOptionBlockObject(v.Handle+"."+r.Proof(), plainText(title), nil)
		box := slackgo.NewCheckboxGroupsBlockElement(ActionSelect, option)
		if r.Preselected() {
			box.InitialOptions = box.Options
		}
		controls = append(controls, box)
	} else {
		controls = append(controls, slackgo.NewButtonBlockElement(ActionView, v.carried(v.Handle), plainText("Open…")))
		if title == r.Title {
			detail = append([]slackgo.RichTextElement{label(title)}, detail...)
		}
	}
	out := []slackgo.Block{slackgo.NewActionBlock(fmt.Sprintf("row:%d", i), append(controls, r.menu())...), rich(fmt.Sprintf("req:%d", i), detail...)}
	if r.notice != "" && common == "" {
		out = append(out, contextLine(fmt.Sprintf("note:%d", i), r.notice))
	}
	return out
}

// indented joins lines of text into one quote, which sets a row's details apart from the next row's title. It changes
// nothing if there is anything but plain lines, so that the requester's quoted text stays distinct.
func indented(elements []slackgo.RichTextElement) []slackgo.RichTextElement {
	out := &slackgo.RichTextQuote{Type: slackgo.RTEQuote}
	for i, e := range elements {
		line, ok := e.(*slackgo.RichTextSection)
		if !ok {
			return elements
		}
		if i > 0 {
			out.Elements = append(out.Elements, literal("\n"))
		}
		out.Elements = append(out.Elements, line.Elements...)
	}
	return []slackgo.RichTextElement{out}
}

// menu returns the card's menu, with Ask for details added.
func (r Row) menu() slackgo.BlockElement {
	v := r.view
	menu, _ := v.menu(r.shown).(*slackgo.OverflowBlockElement)
	if v.Ticket.State == approvals.Pending && v.Ticket.Questions < approvals.MaxQuestions && len(menu.Options) < maxOptions {
		menu.Options = append(menu.Options, v.option(ActionAsk, "Ask for details…"))
	}
	return menu
}

// maxCheckboxes is Slack's limit for the options of a checkbox element.
const maxCheckboxes = 10

func (l *linter) checkboxes(c *slackgo.CheckboxGroupsBlockElement) {
	l.length("action_id", c.ActionID, 1, maxID)
	l.items("checkboxes", len(c.Options), 1, maxCheckboxes)
	for _, o := range c.Options {
		l.object("checkbox", o.Text, maxButtonText)
		l.length("option value", o.Value, 1, maxOptionValue)
	}
}
