package render

import (
	"net/url"
	"slices"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/announced"
	"countersign/internal/text/plural"
)

// maxAnnouncedTitles is how many different titles an announcement has, with that of its first call.
const maxAnnouncedTitles = 5

// Announcement tells a channel of a call that a rule has allowed or denied, and of the others that followed it. It has no
// body and no query. titled are those of more.Various whose titles may appear in the channel.
func Announcement(v View, more announced.Calls, titled []approvals.Ticket) Message {
	v = v.withStory()
	t := v.Ticket
	headline := v.headline()
	facts := v.requestedBy()
	if t.OnBehalfOf != "" && !v.knowsRequester() {
		facts += " for “" + mrkdwn(t.OnBehalfOf, roomName) + "”"
	}
	facts += factSeparator + "rule " + code(t.Plan.Rule, roomName) + factSeparator + v.ticketLink()
	blocks := []slackgo.Block{rich(blockRequest, label(headline)), contextLine(blockFacts, facts)}
	if more.Others > 0 {
		blocks = append(blocks, section(blockOutcome, v.countFollowing(more)))
	}
	if titles := v.otherTitles(titled); titles != nil {
		blocks = append(blocks, rich(blockNotes, titles...))
	}
	return Message{Text: entities.Replace(headline) + ", requested by " + mrkdwn(t.Caller, roomName), Blocks: blocks}
}

func (v View) countFollowing(more announced.Calls) string {
	t := v.Ticket
	count := plural.Count(more.Others, "more call", "more calls")
	if page := v.consolePage("/tickets?" + url.Values{"caller": {t.Caller}, "rule": {t.Plan.Rule}}.Encode()); page != "" {
		count = "<" + entities.Replace(page) + "|" + count + ">"
	}
	text := "*" + mrkdwn(t.Caller, roomName) + "* then made " + count + " under this rule."
	failed, doubted := plural.Number(more.NoEffect)+" did not succeed", plural.Count(more.InDoubt, "is in doubt", "are in doubt")
	switch {
	case more.NoEffect > 0 && more.InDoubt > 0:
		return text + " Of those, " + failed + ", and " + doubted + "."
	case more.NoEffect > 0:
		return text + " Of those, " + failed + "."
	case more.InDoubt > 0:
		return text + " Of those, " + doubted + "."
	}
	return text
}

// otherTitles has a line for each title that differs from the first call's. Each links to one call with that title.
func (v View) otherTitles(tickets []approvals.Ticket) (lines []slackgo.RichTextElement) {
	titles := []string{v.callTitle(roomTitle)}
	v.untitled = false
	for _, t := range tickets {
		title := WithTicket(v, t).callTitle(roomTitle)
		if slices.Contains(titles, title) {
			continue
		}
		if len(titles) == maxAnnouncedTitles {
			return append(lines, slackgo.NewRichTextSection(literal("and others")))
		}
		titles = append(titles, title)
		lines = append(lines, slackgo.NewRichTextSection(literal("• "), linked(title+shortfall(t), v.pageOf(t.ID))))
	}
	return lines
}

// shortfall marks a call that the count has as failed or in doubt.
func shortfall(t approvals.Ticket) string {
	switch effect := story.FinalEffect(t); {
	case effect == story.EffectUnknown:
		return " (in doubt)"
	case effect == story.NoEffect && t.State != approvals.Denied:
		return " (did not succeed)"
	}
	return ""
}
