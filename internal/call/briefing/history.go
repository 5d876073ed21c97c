package briefing

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/call/repeat"
	"countersign/internal/text/plural"
)

// maxDeniers is how many people a warning names, and roomDenier the room for each.
const maxDeniers, roomDenier = 3, 30

// The lines about duplicates name no one and no ticket, because their reader may not see them.
const (
	DuplicateSentLine     = "The same call is approved or may have taken effect on another ticket."
	DuplicateWaitsLine    = "The same call is waiting for approval on another ticket."
	duplicateAnsweredLine = "The same call counts as failed on another ticket, although the upstream answered 2xx."
	uncomparedLine        = "Another call to this path may be the same. A hidden value prevents the comparison."
	// formerDuplicateLine is in the stored cards of releases up to 0.8.0.
	formerDuplicateLine = "The same call waits or was sent on another ticket."
)

// WithoutDuplicates removes the lines about duplicates from the [describe.Transcript] of a card.
func WithoutDuplicates(paragraphs []string) (out []string) {
	hidden := []string{DuplicateSentLine, DuplicateWaitsLine, duplicateAnsweredLine, uncomparedLine, formerDuplicateLine}
	for _, paragraph := range paragraphs {
		lines := slices.DeleteFunc(strings.Split(paragraph, "\n"), func(line string) bool {
			icon, text, _ := strings.Cut(line, " ")
			return strings.HasPrefix(icon, ":") && slices.Contains(hidden, text)
		})
		if len(lines) > 0 {
			out = append(out, strings.Join(lines, "\n"))
		}
	}
	return out
}

// OfHistory returns the items about other tickets, the grave warnings first.
func OfHistory(t approvals.Ticket, h repeat.History) (b Briefing) {
	h = withoutOriginals(h)
	harmless, sent := split(h.Sent, func(p repeat.Past) bool { return p.NoEffect })
	sent, effective := split(sent, func(p repeat.Past) bool { return p.Failed || p.Unknown })
	byPeople, byRules := split(h.Denied, func(p repeat.Past) bool { return len(p.DeniedBy) > 0 })
	if h.Collision.Status != "" {
		b = append(b, say(Collides, plain(describe.Capital(h.Collision.Fact())+". If you approve this call, it fails instead of being sent.")))
	}
	b = append(b, possibleCopies(h.Originals)...)
	if len(h.Newer) > 0 {
		b = append(b, about(Overwrites, "This call may overwrite a newer one. A newer call to this path "+newerState(h.Newer[0]), h.Newer[:1]))
	}
	if len(effective) > 0 {
		b = append(b, about(TookEffect, "The same call already took effect", effective))
	}
	if len(sent) > 0 {
		b = append(b, about(Sent, "The same call was already sent"+sentState(sent), sent))
	}
	if len(h.Approved) > 0 {
		b = append(b, about(Approved, "The same call waits to be sent. It was already approved", h.Approved))
	}
	if h.DuplicateAnswered {
		b = append(b, say(DuplicateSent, plain(duplicateAnsweredLine)))
	} else if h.Duplicate {
		b = append(b, say(DuplicateSent, plain(DuplicateSentLine)))
	}
	if len(h.Restored) > 0 {
		const text = "The same call may already have been sent, because the database was restored to an earlier state. Check the upstream before you approve"
		b = append(b, pointingAt(RestoredRepeat, h.Restored[0], plain(text)))
	}
	if len(byPeople) > 0 {
		b = append(b, about(Denied, "The same call was "+refusal(byPeople)+" by "+deniers(byPeople), byPeople))
	}
	b = append(b, waiting(t, h)...)
	if h.Uncompared {
		item := say(Uncompared, plain(uncomparedLine))
		item.Copy = h.LooksAlike
		b = append(b, item)
	}
	if len(byRules) > 0 {
		b = append(b, about(DeniedByRule, "A rule denied the same call", byRules))
	}
	if len(harmless) > 0 {
		b = append(b, about(Failed, "The same call had no effect", harmless))
	}
	if len(h.Unsent) > 0 {
		b = append(b, about(Failed, "The same call was not sent. It failed", h.Unsent))
	}
	return append(b, bounces(h.Originals)...)
}

// split returns the tickets that pass a test, and the others.
func split(tickets []repeat.Past, test func(repeat.Past) bool) (these, others []repeat.Past) {
	for _, p := range tickets {
		if test(p) {
			these = append(these, p)
		} else {
			others = append(others, p)
		}
	}
	return these, others
}

// ApprovedInList returns the warning for a row whose call the same list has just approved.
func ApprovedInList() Briefing {
	return Briefing{say(Approved, plain("The same call was approved in this list."))}
}

// waiting returns the warnings about other tickets that wait.
func waiting(t approvals.Ticket, h repeat.History) (b Briefing) {
	older := func(p repeat.Past) bool { return cmp.Or(p.At.Compare(t.CreatedAt), cmp.Compare(p.ID, t.ID)) < 0 }
	if n := len(h.Waiting); n > 0 {
		item := pointingAt(Waiting, h.Waiting[0], plain("The same call is still waiting on "+plural.Count(n, "other ticket", "other tickets")))
		item.Copy = slices.ContainsFunc(h.Waiting, older)
		b = append(b, item)
	}
	if len(h.DuplicatesWaiting) > 0 {
		item := say(DuplicateWaits, plain(DuplicateWaitsLine))
		item.Copy = slices.ContainsFunc(h.DuplicatesWaiting, older)
		b = append(b, item)
	}
	if n := len(h.Nearby); n > 0 && h.SetsState {
		text := plural.Count(n, "different call is", "different calls are") + " waiting for the same method and path"
		b = append(b, pointingAt(OtherWrite, h.Nearby[0], plain(text)))
	}
	return b
}

// about says how often something happened, and when and on which ticket it last did.
func about(kind Kind, text string, tickets []repeat.Past) Item {
	if len(tickets) > 1 {
		text += " " + plural.Number(len(tickets)) + " times, most recently"
	}
	if tickets[0].At.IsZero() {
		return pointingAt(kind, tickets[0], names(text))
	}
	return pointingAt(kind, tickets[0], names(text), Span{Style: Time, At: tickets[0].At})
}

// pointingAt ends a sentence with the id of a ticket.
func pointingAt(kind Kind, ticket repeat.Past, words ...Span) Item {
	return say(kind, append(words, plain(" ("), Span{Style: Ticket, Text: ticket.ID}, plain(")."))...)
}

func newerState(newer repeat.Past) string {
	switch {
	case newer.Unsent:
		return "was approved"
	case newer.Unknown:
		return "may have been sent"
	}
	return "was sent"
}

// sentState describes the most serious outcome of some calls without a success.
func sentState(sent []repeat.Past) string {
	switch {
	case slices.ContainsFunc(sent, func(p repeat.Past) bool { return p.Unknown }):
		return ", with no known outcome,"
	case slices.ContainsFunc(sent, func(p repeat.Past) bool { return p.MayHaveTakenEffect || p.Status == 0 }):
		return " and failed, but may have taken effect,"
	case sent[0].Status/100 == 2:
		return fmt.Sprintf(" and counts as failed, although the upstream answered %d,", sent[0].Status)
	}
	return fmt.Sprintf(" and failed with %d,", sent[0].Status)
}

// refusal says what people did with the earlier calls.
func refusal(refused []repeat.Past) string {
	stopped, denied := split(refused, func(p repeat.Past) bool { return p.Stopped })
	switch {
	case len(stopped) == 0:
		return "denied"
	case len(denied) == 0:
		return "stopped"
	}
	return "denied or stopped"
}

func deniers(denied []repeat.Past) string {
	var names []string
	for _, p := range denied {
		for _, name := range p.DeniedBy {
			if name = describe.ShortLine(name, roomDenier); !slices.Contains(names, name) {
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

// unchecked returns the warning for a search that did not end.
func unchecked(f Facts) Briefing {
	if !f.Unchecked {
		return nil
	}
	return Briefing{say(Unchecked, strong("Countersign could not check other tickets."),
		plain(" The same call may already be approved, sent or denied, and this call may overwrite a newer one."))}
}
