package describe

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"countersign/internal/call/repeat"
	"countersign/internal/text/plural"
)

// maxDeniers is how many people a history names, and roomDenier the room for each.
const maxDeniers, roomDenier = 3, 30

// Duplicate is the line about a [repeat.Duplicate]. It names no one and no ticket, because its reader may not see them.
const Duplicate = "The same call waits or was sent on another ticket"

// HistoryLine is one statement about other tickets. It is read as Text, At if that is not zero, and Ticket.
type HistoryLine struct {
	// Text is plain, with people's names as they are configured.
	Text string
	At   time.Time
	// Ticket is the latest ticket that the line is about, or "".
	Ticket string
}

// String returns the line as a plain sentence.
func (l HistoryLine) String() string {
	text := l.Text
	if !l.At.IsZero() {
		text += " on " + l.At.UTC().Format("2006-01-02 15:04 UTC")
	}
	if l.Ticket != "" {
		text += " (" + l.Ticket + ")"
	}
	return text + "."
}

// HistoryLines describes a history, the most important line first. That is the line about a newer call, if there is one.
func HistoryLines(h repeat.History) (lines []HistoryLine) {
	if len(h.Newer) > 0 {
		lines = append(lines, newerLine(h.Newer[0]))
	}
	if h.Duplicate {
		lines = append(lines, HistoryLine{Text: Duplicate})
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
			if name = cmp.Or(ShortLine(name, roomDenier), "a rule"); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > maxDeniers {
		names = append(names[:maxDeniers-1], "others")
	}
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// DuplicateOnCard is [Duplicate] in Slack. It has its own icon, so that [WithoutDuplicate] leaves no trace of it.
const DuplicateOnCard = ":warning: " + Duplicate + "."

// WithoutDuplicate removes the line about a duplicate from the [Transcript] of a card.
func WithoutDuplicate(paragraphs []string) (out []string) {
	hidden := WithoutMarkup(DuplicateOnCard)
	for _, paragraph := range paragraphs {
		lines := slices.DeleteFunc(strings.Split(paragraph, "\n"), func(line string) bool { return line == hidden })
		if len(lines) > 0 {
			out = append(out, strings.Join(lines, "\n"))
		}
	}
	return out
}
