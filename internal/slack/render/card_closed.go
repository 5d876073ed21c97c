package render

import (
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
)

// closedBlocks returns the blocks of a card that is not open for decisions. It is no taller than the open card, because it
// stays in its channel for good. The ticket's page has what it leaves out.
func (v View) closedBlocks() []slackgo.Block {
	blocks := slices.Concat(
		[]slackgo.Block{header(v.headline()), section(blockOutcome, v.outcome()+v.callback())},
		v.closedRequest(v.background()...),
		v.grantBlocks(),
		[]slackgo.Block{contextLine(blockHash, v.requestedBy()+" · "+v.footer())},
		v.stopBlocks(),
	)
	if !v.Ticket.State.Open() { // the card of its current stage has the warnings
		blocks, _ = v.withRest(blocks, blockRequest)
	}
	if p := v.Ticket.ShownPreview(); p != nil && p.Compared {
		changes, _ := v.cardPreview()
		blocks = addIfFits(blocks, blockPreview, changes)
	}
	return blocks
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
	v.Moved, v.Unconfirmed, v.cachedObstacle = false, false, nil // they only prevent an approval
	v = v.withObstacle()
	request, small := v.closedCall()
	request = joinShort(append(request, more...))
	if len(request) == 0 { // Slack refuses an edit that removes the rich text of a message
		request, small = append(request, inlineCode(small[0])), nil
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

// closedCall returns the summary and the rest of the body, and the small print about the call. A long body is cut.
func (v View) closedCall() (request []slackgo.RichTextElement, small []string) {
	request = v.summaryFields()
	line := SubjectOf(v).Line(roomLine)
	if v.isRun() || v.obstacle() != "" {
		return append(request, inlineCode(line)), nil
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
		return append(request, preformatted(shown.Text)), small
	}
	if shown.Text != "" {
		request = joinShort(append(request, inlineCode(strings.ReplaceAll(shown.Text, "\n", "  "))))
	}
	if v.Ticket.Done() && len(request) > 0 {
		return request, nil // the summary names the call
	}
	return request, []string{line}
}

func inlineCode(text string) slackgo.RichTextElement {
	return slackgo.NewRichTextSection(monospace(text))
}
