package render

import (
	"cmp"
	"slices"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/call/repeat"
	"countersign/internal/text/extid"
	"countersign/internal/text/plural"
)

const (
	blockHistory = "history"
	// maxDeniers is how many people a history names, and roomDenier the room for each.
	maxDeniers, roomDenier = 3, 30
)

// HistoryLine is one statement about other tickets. It is read as Text, At if that is not zero, and Ticket.
type HistoryLine struct {
	// Text is plain, with people's names as they are configured.
	Text string
	At   time.Time
	// Ticket is the latest ticket that the line is about.
	Ticket string
}

// HistoryLines describes a history, the most important line first.
func HistoryLines(h repeat.History) (lines []HistoryLine) {
	if len(h.Newer) > 0 {
		lines = append(lines, newerLine(h.Newer[0]))
	}
	if len(h.Restored) > 0 {
		const text = "The same call may already have been sent, because the database was restored to an earlier state. Check the upstream before you approve"
		lines = append(lines, HistoryLine{Text: text, Ticket: h.Restored[0].ID})
	}
	if len(h.Denied) > 0 {
		lines = append(lines, HistoryLine{"The same call was denied by " + deniers(h.Denied) + howOften(h.Denied), h.Denied[0].At, h.Denied[0].ID})
	}
	if len(h.Sent) > 0 {
		text := "The same call was already sent"
		switch {
		case slices.ContainsFunc(h.Sent, func(p repeat.Past) bool { return !p.Failed && !p.Unknown }):
		case slices.ContainsFunc(h.Sent, func(p repeat.Past) bool { return p.Unknown }):
			text += ", with no known outcome,"
		case slices.ContainsFunc(h.Sent, func(p repeat.Past) bool { return p.MayHaveTakenEffect }):
			text += " and failed, but may have taken effect,"
		default:
			text += " and failed"
		}
		lines = append(lines, HistoryLine{text + howOften(h.Sent), h.Sent[0].At, h.Sent[0].ID})
	}
	if n := len(h.Waiting); n > 0 {
		lines = append(lines, HistoryLine{Text: "The same call is still waiting on " + plural.Count(n, "other ticket", "other tickets"), Ticket: h.Waiting[0].ID})
	}
	if n := len(h.Nearby); n > 0 && h.SetsState {
		lines = append(lines, HistoryLine{Text: plural.Count(n, "different call is", "different calls are") + " waiting for the same method and path", Ticket: h.Nearby[0].ID})
	}
	return lines
}

func newerLine(newer repeat.Past) HistoryLine {
	sent := "was sent"
	if newer.Unknown {
		sent = "may have been sent"
	}
	return HistoryLine{"This call may overwrite a newer one. A newer call to this path " + sent, newer.At, newer.ID}
}

func howOften(tickets []repeat.Past) string {
	if len(tickets) == 1 {
		return ""
	}
	return " " + plural.Number(len(tickets)) + " times, most recently"
}

func deniers(denied []repeat.Past) string {
	var names []string
	for _, p := range denied {
		if len(p.DeniedBy) == 0 {
			p.DeniedBy = []string{""}
		}
		for _, name := range p.DeniedBy {
			if name = cmp.Or(shorten(name, roomDenier, oneLine), "a rule"); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > maxDeniers {
		names = append(names[:maxDeniers-1], "others")
	}
	return list(names, " and ")
}

// withHistory adds the history to the blocks of a card, above the block with an id. It gets what Slack's limit leaves
// beyond roomCard. The history changes while a card is open, so it must not take room from the request: how much of that
// is shown decides which buttons work.
func (v View) withHistory(blocks []slackgo.Block, above string) []slackgo.Block {
	lines := HistoryLines(v.History)
	if len(lines) == 0 {
		return blocks
	}
	l := linter{ids: map[string]bool{}}
	l.blocks(blocks)
	room := min(roomMessage-l.text, maxSectionText)
	text := v.historyText(lines)
	for v.PublicURL = ""; units(text) > room && len(lines) > 0; lines = lines[:len(lines)-1] { // first the links go, then the last lines
		text = v.historyText(lines)
	}
	if units(text) > room {
		return blocks
	}
	at := slices.IndexFunc(blocks, func(b slackgo.Block) bool { return b.ID() == above })
	return slices.Insert(blocks, at, section(blockHistory, text))
}

func (v View) historyText(lines []HistoryLine) string {
	var out []string
	for _, line := range lines {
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
