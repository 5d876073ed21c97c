package render

import (
	"net/url"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// Announcement tells a channel of a call that a rule has allowed or denied, and counts the others that followed it. It has no
// body and no query. Of a sensitive call, it names only the rule.
func Announcement(v View, others, unsuccessful int) Message {
	t := v.Ticket
	headline := v.headline()
	if t.Plan.Sensitive {
		headline = v.title() + ": a call under the rule " + describe.ShortLine(t.Plan.Rule, roomName)
	}
	facts := v.requestedBy()
	if t.OnBehalfOf != "" && !v.knowsRequester() {
		facts += " for “" + mrkdwn(t.OnBehalfOf, roomName) + "”"
	}
	facts += factSeparator + "rule " + code(t.Plan.Rule, roomName) + factSeparator + v.ticketLink()
	blocks := []slackgo.Block{rich(blockRequest, label(headline)), contextLine(blockFacts, facts)}
	if others > 0 {
		count := plural.Count(others, "more call", "more calls")
		if page := v.consolePage("/tickets?" + url.Values{"caller": {t.Caller}, "rule": {t.Plan.Rule}}.Encode()); page != "" {
			count = "<" + entities.Replace(page) + "|" + count + ">"
		}
		text := "*" + mrkdwn(t.Caller, roomName) + "* then made " + count + " under this rule."
		if unsuccessful > 0 {
			text += " Of those, " + plural.Number(unsuccessful) + " did not succeed."
		}
		blocks = append(blocks, section(blockOutcome, text))
	}
	return Message{Text: entities.Replace(headline) + ", requested by " + mrkdwn(t.Caller, roomName), Blocks: blocks}
}
