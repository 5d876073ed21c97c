package render

import (
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/internal/text/plural"
)

// closedBlocks returns the blocks of a card that is not open for decisions, although its ticket has not ended.
func (v View) closedBlocks() []slackgo.Block {
	blocks := slices.Concat(
		[]slackgo.Block{header(v.headline()), section(blockOutcome, v.outcome())},
		v.closedRequest(v.background()...),
		v.grantBlocks(),
		[]slackgo.Block{contextLine(blockHash, v.requestedBy()+" · "+v.footer())},
		v.stopBlocks(),
	)
	if !v.Ticket.State.Open() { // the card of its current stage has the warnings
		blocks, _ = v.withRest(blocks, blockRequest)
	}
	return v.withChanges(blocks)
}

// withChanges adds the changes that a preview has found.
func (v View) withChanges(blocks []slackgo.Block) []slackgo.Block {
	if p := v.Ticket.ShownPreview(); p == nil || !p.Compared {
		return blocks
	}
	changes, _ := v.cardPreview()
	return addIfFits(blocks, blockPreview, changes)
}

// background returns the start of the justification, or nil if there is none.
func (v View) background() []slackgo.RichTextElement {
	if v.Ticket.Justification == "" {
		return nil
	}
	return textStyle{quoted: true}.elements(describe.HeadingWhy, describe.ShortText(v.Ticket.Justification, roomItem))
}

// closedRequest shows the call of a ticket that is past this card's stage, followed by more, and the notes on it.
func (v View) closedRequest(more ...slackgo.RichTextElement) []slackgo.Block {
	shown, small := v.closedCall()
	request := arranged(v.summaryFields(), shown, more)
	if len(request) == 0 { // Slack refuses an edit that removes the rich text of a message
		request, small = append(request, preformatted(small[0])), small[1:]
	}
	blocks := []slackgo.Block{rich(blockRequest, request...)}
	if len(small) > 0 {
		blocks = append(blocks, smallPrint(blockCall, plainText, small))
	}
	if notes := v.notes(); len(notes) > 0 {
		blocks = append(blocks, rich(blockNotes, notes...))
	}
	return blocks
}

// closedCall returns what the summary leaves out of the call, and the small print about it. A long body is cut.
func (v View) closedCall() (shown exhibit, small []string) {
	v.Moved, v.Unconfirmed, v.cachedObstacle = false, false, nil // they only prevent an approval
	shown, small = v.withObstacle().closedExhibit()
	if v.lacksBody() {
		small = append(small, "The body is sensitive, and is not shown.")
	}
	return shown, small
}

func (v View) closedExhibit() (shown exhibit, small []string) {
	line := v.Line(roomLine)
	if v.isRun() || v.obstacle() != "" {
		shown.Text = line
		return shown, nil
	}
	if refs := v.pushedRefs(); refs != nil {
		return v.closedPush(refs, line)
	}
	shown, compact := v.compact()
	if !compact {
		shown = v.exhibit(roomLine, maxCardLines)
		if !shown.Complete {
			shown = v.exhibit(roomPreview, maxPreviewLines)
		}
		if !shown.Complete && len(shown.Account) > 0 {
			small = []string{strings.Join(shown.Account, " · ")}
		}
		return shown, small
	}
	if v.Ticket.Done() && (shown.Text != "" || v.summaryFields() != nil) {
		return shown, nil // the summary names the call
	}
	return shown, []string{line}
}

// maxPushedRefs is how many refs a closed card names.
const maxPushedRefs = 5

// pushedRefs says what a git push does to each ref. It returns nil for another call, or if a rule hides part of the body.
func (v View) pushedRefs() []string {
	refs := preset.PushedRefs(v.Ticket.Call)
	if refs == nil {
		return nil
	}
	parts, _ := display.Mask(v.Ticket).Body()
	if len(parts) == 0 || slices.ContainsFunc(parts, func(p display.Part) bool { return p.Hidden }) {
		return nil
	}
	return refs
}

// closedPush is closedCall for a git push. It has the refs in place of git's wire format.
func (v View) closedPush(refs []string, line string) (shown exhibit, small []string) {
	shown.Call = []string{line}
	if v.Ticket.ShownSummary().Title == "" || !v.Ticket.Done() {
		small = []string{line}
	}
	listsRefs := func(f approvals.SummaryField) bool { return strings.HasPrefix(refs[0], f.Label+" ") }
	if slices.ContainsFunc(v.Ticket.ShownSummary().Fields, listsRefs) { // the preset's summary has a field for each verb
		return shown, small
	}
	var lines []string
	for _, ref := range refs[:min(len(refs), maxPushedRefs)] {
		lines = append(lines, describe.ShortASCII(ref, roomItem))
	}
	if rest := len(refs) - len(lines); rest > 0 {
		lines = append(lines, "and "+plural.Number(rest)+" more")
	}
	shown.Text = strings.Join(lines, "\n")
	return shown, small
}
