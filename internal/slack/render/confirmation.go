package render

import (
	"strings"

	"countersign/internal/actions/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// roomCount is kept free for the line that counts the values which a confirmation leaves out.
const roomCount = len("\n+ 10,000 more values on the card")

// confirmation is the text of the confirmation dialog, which covers the card. A grave warning comes first, then the call,
// and the requester if there is room. The fingerprint tells apart two calls that differ only in a hidden value.
func (v View) confirmation() string {
	start, end := v.confirmedWarning(), "\nfingerprint "+describe.ShortASCII(v.shownFingerprint(), roomFingerprint)
	if start == "" {
		end += v.whenSent()
	}
	text := start + v.confirmedCall(roomConfirm-describe.Units(start+end))
	requester := "\nRequested by " + describe.ShortLine(v.Ticket.Caller, roomRequester)
	if v.Ticket.OnBehalfOf != "" {
		requester += " for " + describe.ShortInOrder(v.Directory.DisplayName(v.Ticket.OnBehalfOf), roomRequester)
	}
	if describe.Units(text+requester+end) <= roomConfirm {
		text += requester
	}
	return text + end
}

// confirmedWarning returns the line with the first grave warning, or "".
func (v View) confirmedWarning() string {
	grave, _ := v.items().Split(briefing.Kind.Grave)
	switch len(grave) {
	case 0:
		return ""
	case 1:
		return "WARNING: " + grave[0].Kind.Gist() + "\n"
	}
	return "WARNING: " + grave[0].Kind.Gist() + " The card has more.\n"
}

// confirmedCall describes the call in at most room units: by its summary's fields, or else by its target and its values.
func (v View) confirmedCall(room int) string {
	if v.isRun() {
		return v.summaryTitle(room)
	}
	if len(describe.LeadFields(v.Ticket)) > 0 {
		title := v.summaryTitle(room / 2)
		return title + "\n" + describe.Lead(v.Ticket, room-describe.Units(title)-1)
	}
	text := describe.ShortASCII(describe.Verb(v.Ticket.Call), 10) + " "
	if title := v.summaryTitle(room / 3); title != "" {
		text = title + "\n" + text
	}
	values := SubjectOf(v).Values()
	forTarget := room - describe.Units(text)
	if len(values) > 0 {
		forTarget = (forTarget - roomCount) * 2 / 3
	}
	text += describe.ShortPath(SubjectOf(v).Target(), forTarget)
	shown := fittingValues(values, room-describe.Units(text), roomCount)
	text = strings.Join(append([]string{text}, shown...), "\n")
	if left := len(values) - len(shown); left > 0 {
		text += "\n+ " + plural.Count(left, "more value", "more values") + " on the card"
	}
	return text
}

// fittingValues returns the values that fit in room units, each after one separator. Unless all fit, it keeps forRest units
// free. It cuts no value, because the start of an amount reads as a smaller amount.
func fittingValues(values []string, room, forRest int) (shown []string) {
	if describe.Units(strings.Join(values, "\n")) < room {
		return values
	}
	for _, value := range values {
		if size := describe.Units(value) + 1; size <= room-forRest {
			shown = append(shown, value)
			room -= size
		}
	}
	return shown
}

// whenSent returns the last line of the confirmation, or "" if the call is simply sent after the last approval.
func (v View) whenSent() string {
	switch {
	case v.isRun():
		return "\n" + runConsequence
	case v.Now.Before(v.Ticket.NotBefore):
		return "\nThe call is not sent before " + v.Ticket.NotBefore.UTC().Format("2006-01-02 15:04 UTC") + "."
	case v.Ticket.SentOnRepeat():
		return "\nThe call is sent when it is approved and a request is waiting."
	}
	return ""
}
