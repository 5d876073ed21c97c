package render

import (
	"fmt"
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// The buttons of a batch's message. Each opens a list, whose callback id is the button's action id.
const (
	ActionApproveBatch = "cs.batch.approve"
	ActionDenyBatch    = "cs.batch.deny"
)

// ActionSelect is the action id of a checkbox in a list. Slack reports each change, which needs no handling: the
// submission holds the final state.
const ActionSelect = "cs.batch.select"

// ActionSelectNone is the button that clears all checkboxes of a list; see [ClearedList].
const ActionSelectNone = "cs.batch.none"

const (
	// MaxRows is the most tickets in one list. A row with details takes two of a modal's 100 blocks.
	MaxRows = 47
	// maxListBytes bounds the rows of a list. Slack sends the whole view back, form-encoded, with each interaction.
	maxListBytes = 150_000
	// maxRowBlocks leaves room for the heading, the shared facts and notice, a button, the remainder and the comment.
	maxRowBlocks = maxViewBlocks - 6
)

// IsList reports whether a callback id is that of a batch's list.
func IsList(callbackID string) bool {
	return callbackID == ActionApproveBatch || callbackID == ActionDenyBatch
}

// List renders the dialog that a button of a batch's message opens. first is the view of the batch's first card. rows are
// the first of the approver's waiting tickets, and it lists as many as fit. See [Row.Preselected] for which start selected.
func List(first View, action string, rows []Row, waiting int) ModalView {
	return newList(first, action, rows, waiting, "")
}

// ClearedList is [List] with no row selected, to replace the open list that has this hash. Slack keeps the state of an
// input whose block id stays the same, so the rows get new ids.
func ClearedList(first View, action string, rows []Row, waiting int, hash string) ModalView {
	return newList(first, action, rows, waiting, ":"+hashOf([]byte(hash))[:8])
}

// ListAfter is [ClearedList] for the rows whose approval did not count. It begins with the result, a plain text.
func ListAfter(first View, rows []Row, hash, result string) ModalView {
	m := ClearedList(first, ActionApproveBatch, rows, len(rows), hash)
	heading, _ := m.Blocks.BlockSet[0].(*slackgo.SectionBlock)
	m.Blocks.BlockSet[0] = section(blockWho, entities.Replace(describe.ShortText(result, roomPreview))+"\n\n"+heading.Text.Text)
	return m
}

// listLayout is what the rows of one list have in common. cleared ends their block ids if none is selected.
type listLayout struct {
	verdict         approvals.Verdict
	facts           []string
	warnings        briefing.Briefing
	notice, cleared string
}

func newList(first View, action string, rows []Row, waiting int, cleared string) ModalView {
	verdict, word, input, prompt := approvals.Approve, "Approve", CommentBlock, "Comment (kept in the audit log)"
	if action == ActionDenyBatch {
		verdict, word, input, prompt = approvals.Deny, "Deny", ReasonBlock, "Reason (sent to the requester and kept in the audit log)"
	}
	l := listLayout{verdict: verdict, facts: SharedFacts(rows), warnings: sharedWarnings(rows), notice: commonNotice(rows), cleared: cleared}
	listed, n := l.blocks(rows)
	blocks := []slackgo.Block{section(blockWho, listHeading(rows[:n], verdict))}
	if shared := l.shared(first); shared != nil {
		blocks = append(blocks, rich(blockRequest, shared...))
	}
	if l.notice != "" {
		blocks = append(blocks, section(blockOutcome, l.notice))
	}
	if n > 1 && slices.ContainsFunc(rows[:n], l.selectable) {
		blocks = append(blocks, slackgo.NewActionBlock(blockActions,
			slackgo.NewButtonBlockElement(ActionSelectNone, first.carried(first.Handle), plainText("Select none"))))
	}
	blocks = append(blocks, listed...)
	if n < waiting {
		blocks = append(blocks, section(blockNotes, "Not listed: "+plural.Count(waiting-n, "more call", "more calls")+". Decide these, then open the list again."))
	}
	required := verdict == approvals.Deny && slices.ContainsFunc(rows[:n], func(r Row) bool { return checks.CommentRequired(r.view.Ticket, r.view.Stage, verdict) })
	m := ModalView{
		Type: slackgo.VTModal, CallbackID: action, PrivateMetadata: pointer{first.carried(first.Handle)}.encode(),
		Title: plainText(word + " calls"), Close: plainText("Close"), Blocks: slackgo.Blocks{BlockSet: blocks},
	}
	if slices.ContainsFunc(rows[:n], l.selectable) {
		m.Submit, m.Close = plainText(word+" selected"), plainText("Cancel")
		m.Blocks.BlockSet = append(m.Blocks.BlockSet, written(input, prompt, MaxReason, required))
	}
	return m
}

// shared returns the facts and the warnings that all rows have, or nil.
func (l listLayout) shared(first View) []slackgo.RichTextElement {
	if len(l.facts)+len(l.warnings) == 0 {
		return nil
	}
	line := slackgo.NewRichTextSection(bold("Each call: "))
	if len(l.facts) > 0 {
		line.Elements = append(line.Elements, literal(strings.Join(l.facts, factSeparator)))
	}
	return append([]slackgo.RichTextElement{line}, first.plainWarnings(l.warnings)...)
}

func (l listLayout) selectable(r Row) bool { return r.Approvable || l.verdict == approvals.Deny }

// preselected reports whether a row starts selected. A warning about other tickets is no reason to spare a call a denial.
func (l listLayout) preselected(r Row) bool {
	switch {
	case l.cleared != "":
		return false
	case l.verdict == approvals.Deny:
		return !r.view.items().Has(briefing.SummaryFailed)
	}
	return r.Preselected()
}

// listHeading says what is listed, and what submitting does.
func listHeading(rows []Row, verdict approvals.Verdict) string {
	tickets := make([]approvals.Ticket, 0, len(rows))
	for _, r := range rows {
		tickets = append(tickets, r.view.Ticket)
	}
	v := rows[0].view
	text := "*" + plural.Count(len(rows), "call", "calls") + "* from *" + mrkdwn(v.Ticket.Caller, roomName) + "* · rule " + code(v.Ticket.Plan.Rule, roomName)
	if sums := totals("Total", tickets); sums != "" {
		text += "\n" + sums
	}
	if verdict == approvals.Deny {
		return text + "\nYou deny each selected call. The others keep waiting."
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Approvable }) {
		text += "\nYou approve each selected call, and it is sent once it has all its approvals. The others keep waiting."
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return !r.Approvable }) {
		text += "\nTo approve a call that has no checkbox, click Open… below it."
	}
	return text
}

// commonNotice returns the notice that all rows have, or "".
func commonNotice(rows []Row) string {
	if slices.ContainsFunc(rows, func(r Row) bool { return r.notice != rows[0].notice }) {
		return ""
	}
	return rows[0].notice
}

// blocks returns the blocks of the first n rows, as many as fit in a modal.
func (l listLayout) blocks(rows []Row) (out []slackgo.Block, n int) {
	size := 0
	for i, r := range rows[:min(len(rows), MaxRows)] {
		blocks := l.row(r, i)
		if size += len(encode(blocks)); i > 0 && (size > maxListBytes || len(out)+len(blocks) > maxRowBlocks) {
			break
		}
		out, n = append(out, blocks...), i+1
	}
	return out, n
}

// row renders a checkbox and a menu. The row's own facts follow its title if they fit, and otherwise go below it. Each
// row has a checkbox element of its own, because an option has no room for more.
func (l listLayout) row(r Row, i int) []slackgo.Block {
	v, title := r.view, r.Title
	line, _ := OwnFacts(r, l.facts)
	if line != "" && describe.Units(title+factSeparator+line) <= maxButtonText {
		title, line = title+factSeparator+line, ""
	}
	detail := slices.Concat(r.below(line), r.besideElements(l.warnings))
	selectable := l.selectable(r)
	if !selectable || describe.Units(title) > maxButtonText {
		detail = append([]slackgo.RichTextElement{label(title)}, detail...)
	}
	var control slackgo.BlockElement = slackgo.NewButtonBlockElement(ActionView, v.carried(v.Handle), plainText("Open…"))
	if selectable {
		if describe.Units(title) > maxButtonText {
			title = title[:cutAt(title, len(title), maxButtonText-1)] + "…"
		}
		box := slackgo.NewCheckboxGroupsBlockElement(ActionSelect, slackgo.NewOptionBlockObject(v.Handle+"."+r.Proof(), plainText(title), nil))
		if control = box; l.preselected(r) {
			box.InitialOptions = box.Options
		}
	}
	var out []slackgo.Block
	if len(detail) > 0 {
		out = append(out, rich(fmt.Sprintf("req:%d", i), detail...))
	}
	if r.notice != "" && l.notice == "" {
		out = append(out, contextLine(fmt.Sprintf("note:%d", i), r.notice))
	}
	controls := slackgo.NewActionBlock(fmt.Sprintf("row:%d%s", i, l.cleared), control, r.menu())
	if !selectable { // a button has no title, so it follows its call
		return append(out, controls)
	}
	return slices.Insert(out, 0, slackgo.Block(controls))
}

// menu returns the card's menu, with Ask for details added.
func (r Row) menu() slackgo.BlockElement {
	v := r.view
	menu, _ := v.menu(r.shown).(*slackgo.OverflowBlockElement)
	if v.takesQuestion() && len(menu.Options) < maxOptions {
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
