package briefing

import (
	"slices"

	"countersign/internal/call/describe"
	"countersign/internal/call/unique"
	"countersign/internal/text/plural"
)

// roomDenial is the room for the reason of another ticket's denial.
const roomDenial = 200

// possibleCopies returns a warning for each kind and status of the tickets that a call may be a copy of.
func possibleCopies(originals []unique.Original) (b Briefing) {
	for _, status := range []unique.Status{unique.TookEffect, unique.InDoubt, unique.Denied, unique.Lost, unique.Waiting} {
		var kinds []string
		for _, o := range originals {
			if o.Status == status && !slices.Contains(kinds, o.Kind) {
				kinds = append(kinds, o.Kind)
				b = append(b, possibleCopy(slices.DeleteFunc(slices.Clone(originals), func(x unique.Original) bool { return x.Status != status || x.Kind != o.Kind })))
			}
		}
	}
	return b
}

// possibleCopy returns the warning for originals of one kind and status.
func possibleCopy(originals []unique.Original) Item {
	all := originals[0].Others + 1
	named := slices.DeleteFunc(slices.Clone(originals), func(o unique.Original) bool { return o.Ticket == "" })
	first := slices.Concat(named, originals)[0]
	if first.Status == unique.Lost {
		return say(PossibleCopy, strong("Possible copy:"), plain(" this "+first.Kind+" was submitted after a restore of the database, "+
			"which may have lost the record of the same one. Check the upstream before you approve."))
	}
	subject := " a similar " + first.Kind + " "
	if first.Equal {
		subject = " the same " + first.Kind + " "
	}
	item := say(PossibleCopy, strong("Possible copy:"), plain(subject+first.Status.Did()))
	if first.Status == unique.Denied {
		item = say(DeniedCopy, strong("Possible copy:"), plain(subject+"was denied"))
	}
	item.Words = append(append(item.Words, onTickets(named, all)...), plain("."))
	for _, o := range named {
		item.Words = append(item.Words, denialReason(o, all > 1)...)
	}
	if len(named) < all {
		item.Words = append(item.Words, plain(" An operator can compare the calls."))
	}
	return item
}

// denialReason quotes the reason for which an original was denied, if it has one. several adds which ticket that is.
func denialReason(o unique.Original, several bool) []Span {
	if o.Reason == "" {
		return nil
	}
	words := []Span{plain(" "), names(describe.ShortLine(o.DeniedBy, roomDenier)), plain(" wrote")}
	if several {
		words = append(words, plain(" on "), Span{Style: Ticket, Text: o.Ticket})
	}
	return append(words, plain(": “"+describe.ShortLine(o.Reason, roomDenial)+"”"))
}

// onTickets names some of a number of tickets, and counts the others.
func onTickets(named []unique.Original, all int) (words []Span) {
	joint := " on "
	for _, o := range named {
		words = append(words, plain(joint), Span{Style: Ticket, Text: o.Ticket})
		joint = " and on "
	}
	switch others := all - len(named); others {
	case 0:
	case 1:
		words = append(words, plain(joint+"another ticket"))
	default:
		words = append(words, plain(joint+plural.Number(others)+" other tickets"))
	}
	return words
}
