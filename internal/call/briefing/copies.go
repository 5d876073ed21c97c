package briefing

import (
	"slices"
	"strings"

	"countersign/internal/call/describe"
	"countersign/internal/call/repeat"
	"countersign/internal/call/unique"
	"countersign/internal/text/plural"
)

// These are the room for the title of another ticket, and for the reason of its fate.
const roomTitle, roomReason = 130, 200

// fates words what became of another ticket.
var fates = map[unique.Status]string{
	unique.TookEffect: "took effect", unique.Waiting: "waiting", unique.InDoubt: "in doubt",
	unique.Bounced: "bounced", unique.Denied: "denied", unique.Stopped: "stopped",
}

// possibleCopies returns the warnings about the tickets that a call may be a copy of.
func possibleCopies(originals []unique.Original) (b Briefing) {
	reserved := hasStatus(originals, unique.TookEffect, unique.Waiting, unique.InDoubt)
	refused := hasStatus(originals, unique.Denied, unique.Stopped)
	if reserved || refused {
		item := Item{Kind: DeniedCopy, Words: []Span{strong("Possible copy of:")}, List: listOf(originals)}
		if reserved {
			item.Kind = PossibleCopy
		}
		if refused {
			item.also = graveDenied
		}
		b = append(b, item)
	}
	for _, o := range originals {
		if o.Status == unique.Lost {
			b = append(b, say(PossibleCopy, strong("Possible copy:"), plain(" this "+o.Kind+" was submitted after a restore of the database, "+
				"which may have lost the record of the same one. Check the upstream before you approve.")))
		}
		if o.Status == unique.Unreadable {
			b = append(b, say(PossibleCopy, strong("Possible copy:"), plain(" a value for the check “"+o.Kind+"” is missing or unreadable, "+
				"so Countersign could not compare this call with earlier ones.")))
		}
	}
	return b
}

// bounces returns the remark about a call whose originals have all bounced.
func bounces(originals []unique.Original) Briefing {
	warned := hasStatus(originals, unique.TookEffect, unique.Waiting, unique.InDoubt, unique.Denied, unique.Stopped)
	if warned || !hasStatus(originals, unique.Bounced) {
		return nil
	}
	return Briefing{{Kind: Bounced, Words: []Span{plain("This call may replace:")}, List: listOf(originals)}}
}

func hasStatus(originals []unique.Original, statuses ...unique.Status) bool {
	return slices.ContainsFunc(originals, func(o unique.Original) bool { return slices.Contains(statuses, o.Status) })
}

// listOf returns a line for each named ticket, and one that counts the others.
func listOf(originals []unique.Original) (list [][]Span) {
	var others []string
	for _, o := range originals {
		switch {
		case o.Others > 0:
			others = append(others, plural.Number(o.Others)+" "+fates[o.Status])
		case fates[o.Status] != "":
			list = append(list, lineOf(o))
		}
	}
	if others != nil {
		list = append(list, []Span{plain("others: " + strings.Join(others, ", "))})
	}
	return list
}

// lineOf says when a ticket was opened, what it was, and what became of it.
func lineOf(o unique.Original) []Span {
	const between = " · "
	what := plain("a similar " + o.Kind)
	switch {
	case o.Title != "":
		what = Span{Style: Quoted, Text: describe.ShortInOrder(o.Title, roomTitle)}
	case o.Equal:
		what = plain("the same " + o.Kind)
	}
	words := []Span{{Style: Date, At: o.At}, plain(between), what, plain(between), strong(fates[o.Status])}
	if o.DeniedBy != "" {
		words = append(words, names(" by "+describe.ShortLine(o.DeniedBy, roomDenier)))
	}
	reason := strings.Join(strings.Fields(o.Reason), " ")
	if reason != "" {
		words = append(words, plain(": “"), Span{Style: Quoted, Text: describe.ShortLine(reason, roomReason)}, plain("”"))
	}
	if o.Ticket == "" {
		return append(words, plain(between+"its details are not shown here"))
	}
	return append(words, plain(between), Span{Style: Ticket, Text: o.Ticket})
}

// withoutOriginals leaves the tickets that [listOf] names out of the lists for the same call.
func withoutOriginals(h repeat.History) repeat.History {
	listed := func(p repeat.Past) bool {
		return slices.ContainsFunc(h.Originals, func(o unique.Original) bool { return o.Ticket == p.ID })
	}
	for _, list := range []*[]repeat.Past{&h.Denied, &h.Sent, &h.Approved, &h.Waiting, &h.Unsent} {
		*list = slices.DeleteFunc(slices.Clone(*list), listed)
	}
	return h
}
