package render

import (
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
)

// Saying returns a plain-text message without mentions or links. It has a block, so it can be the reply to a command.
func Saying(text string) Message {
	text = describe.ShortText(orDash(text), 2500)
	notification := mrkdwn(text, 2500)
	if len(notification) > maxMessageText {
		notification = mrkdwn(text, maxMessageText/3) // a UTF-16 unit takes at most 3 bytes
	}
	return Message{
		Text:   notification,
		Blocks: []slackgo.Block{newSection("said", plainText(text))},
	}
}

// TextOnly returns a message without blocks, for when Slack rejects even a plain one. It leads to the ticket, unless that
// is "". publicURL is as in [View].
func TextOnly(m Message, publicURL, ticket string) Message {
	var where string
	if ticket != "" {
		where = "\nSlack did not accept the full message. " + WhereToFind(publicURL, ticket)
	}
	if len(m.Text)+len(where) > maxMessageText {
		return Message{Text: "A request has changed." + where}
	}
	return Message{Text: m.Text + where}
}

// WhereToFind says where to find a ticket outside Slack. It is the same as mrkdwn and as plain text.
func WhereToFind(publicURL, ticket string) string {
	if page := (View{PublicURL: publicURL}).pageOf(ticket); page != "" {
		return "Open the request in the console: " + page
	}
	return "Open the request in the console, or run: countersign tickets " + ticket
}

// Elsewhere renders the text that replaces a card after its channel is shared with another organisation. It shows
// nothing of the request. It uses a rich text block, because Slack refuses the update without one.
func Elsewhere() Message {
	const text = "This request is hidden here because this channel is now shared with another organisation."
	return Message{Text: text, Blocks: []slackgo.Block{
		rich(blockRequest, slackgo.NewRichTextSection(slackgo.NewRichTextSectionTextElement(text, nil))), // rich text, as the card had
	}}
}

const replacesCopy = "Slack did not confirm an earlier post. If an outdated copy of this message is above, this one replaces it."

// Replacing adds to a message that it replaces an earlier copy, which may exist and cannot be updated.
func Replacing(m Message) Message {
	m.Blocks = append(slices.Clone(m.Blocks), contextLine("replaces", replacesCopy))
	return m
}

// asPosted ends an alert, which is never updated. command shows the current state.
func asPosted(command string) slackgo.Block {
	return contextLine(blockFacts, "This was the state when the alert was posted. For the current one, run "+code(command, roomLine)+".")
}
