package render

import (
	"slices"
	"strings"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/describe"
	"countersign/internal/text/extid"
)

const blockHistory = "history"

// withHistory adds the history to the blocks of a card, above the block with an id. It gets what Slack's limit leaves
// beyond roomCard. The history changes while a card is open, so it must not take room from the request: how much of that
// is shown decides which buttons work.
func (v View) withHistory(blocks []slackgo.Block, above string) []slackgo.Block {
	lines := describe.HistoryLines(v.History)
	if len(lines) == 0 {
		return blocks
	}
	l := linter{ids: map[string]bool{}}
	l.blocks(blocks)
	room := min(roomMessage-l.text, maxSectionText)
	text := v.historyText(lines)
	for v.PublicURL = ""; describe.Units(text) > room && len(lines) > 0; lines = lines[:len(lines)-1] { // first the links go, then the last lines
		text = v.historyText(lines)
	}
	if describe.Units(text) > room {
		return blocks
	}
	at := slices.IndexFunc(blocks, func(b slackgo.Block) bool { return b.ID() == above })
	return slices.Insert(blocks, at, section(blockHistory, text))
}

func (v View) historyText(lines []describe.HistoryLine) string {
	var out []string
	for _, line := range lines {
		if line.Text == describe.Duplicate {
			out = append(out, describe.DuplicateOnCard)
			continue
		}
		text := extid.ReplacePeople(mrkdwn(line.Text, roomLine/10), v.person)
		if !line.At.IsZero() {
			text += " " + date(line.At)
		}
		out = append(out, text+" ("+v.otherLink(line.Ticket)+").")
	}
	if v.History.SameCall() || len(v.History.Newer) > 0 {
		return ":warning: " + strings.Join(out, "\n")
	}
	return strings.Join(out, "\n")
}
