package render

import (
	slackgo "github.com/slack-go/slack"
)

// block_ids, one per role and the same in every revision of a card.
const (
	blockHeader  = "hdr"
	blockWho     = "who"
	blockSummary = "sum"
	blockCall    = "call"
	blockRequest = "req"
	blockNotes   = "notes"
	blockFacts   = "facts"
	blockVotes   = "votes"
	blockOutcome = "out"
	blockHash    = "hash"
	blockActions = "act"
)

// plainText returns a plain text object in which :codes: do not become emoji.
func plainText(s string) *slackgo.TextBlockObject {
	return slackgo.NewTextBlockObject(slackgo.PlainTextType, s, false, false)
}

// ours wraps mrkdwn written by Countersign. It is verbatim, so that Slack adds no links.
func ours(s string) *slackgo.TextBlockObject {
	return slackgo.NewTextBlockObject(slackgo.MarkdownType, s, false, true)
}

func header(text string) slackgo.Block {
	return slackgo.NewHeaderBlock(plainText(text), slackgo.HeaderBlockOptionBlockID(blockHeader))
}

// newSection makes an expanded section. Slack would fold a long one behind "see more", which
// could hide a warning.
func newSection(id string, text *slackgo.TextBlockObject) *slackgo.SectionBlock {
	return slackgo.NewSectionBlock(text, nil, nil, slackgo.SectionBlockOptionBlockID(id), slackgo.SectionBlockOptionExpand(true))
}

func section(id, text string) slackgo.Block {
	return newSection(id, ours(text))
}

// contextLine is small print. Slack puts several texts side by side.
func contextLine(id string, texts ...string) slackgo.Block { return smallPrint(id, ours, texts) }

func smallPrint(id string, as func(string) *slackgo.TextBlockObject, texts []string) slackgo.Block {
	var elements []slackgo.MixedElement
	for _, text := range texts {
		elements = append(elements, as(text))
	}
	return slackgo.NewContextBlock(id, elements...)
}

func rich(id string, elements ...slackgo.RichTextElement) slackgo.Block {
	return slackgo.NewRichTextBlock(id, elements...)
}

func preformatted(text string) slackgo.RichTextElement {
	return &slackgo.RichTextPreformatted{Type: slackgo.RTEPreformatted, Elements: []slackgo.RichTextSectionElement{literal(text)}}
}

func quote(text string) slackgo.RichTextElement {
	return &slackgo.RichTextQuote{Type: slackgo.RTEQuote, Elements: []slackgo.RichTextSectionElement{literal(text)}}
}

// label is a bold heading above a user's text.
func label(text string) slackgo.RichTextElement { return slackgo.NewRichTextSection(bold(text)) }

// bold is Countersign's own text in rich text.
func bold(text string) slackgo.RichTextSectionElement {
	return slackgo.NewRichTextSectionTextElement(text, &slackgo.RichTextSectionTextStyle{Bold: true})
}

// monospace is [literal] for code among other text.
func monospace(text string) slackgo.RichTextSectionElement {
	return slackgo.NewRichTextSectionTextElement(text, &slackgo.RichTextSectionTextStyle{Code: true})
}

// literal is text that Slack shows unchanged, without links, mentions or emoji.
func literal(text string) slackgo.RichTextSectionElement {
	return slackgo.NewRichTextSectionTextElement(text, nil)
}
