package render

import (
	"strings"

	"countersign/internal/call/briefing"
	"countersign/internal/call/describe"
	"countersign/internal/text/plural"
)

// roomCount is kept free for the words that count the values which a confirmation leaves out.
const roomCount = len(factSeparator + "+ 10,000 more values on the card")

// confirmation is the text of the confirmation dialog, which covers the card. A grave warning comes first, then the call,
// and the requester if there is room. Slack draws the text as one paragraph, so it has no line breaks.
// The fingerprint tells apart two calls that differ only in a hidden value.
func (v View) confirmation() string {
	start, end := v.confirmedWarning(), factSeparator+"fingerprint "+describe.ShortASCII(v.shownFingerprint(), roomFingerprint)
	if start == "" {
		end += v.whenSent()
	}
	text := start + v.confirmedCall(roomConfirm-describe.Units(start+end))
	requester := factSeparator + "Requested by " + describe.ShortLine(v.Ticket.Caller, roomRequester)
	if v.Ticket.OnBehalfOf != "" {
		requester += " for " + describe.ShortInOrder(v.Directory.DisplayName(v.Ticket.OnBehalfOf), roomRequester)
	}
	if describe.Units(text+requester+end) <= roomConfirm {
		text += requester
	}
	return text + end
}

// confirmedWarning returns the first grave warning, or "".
func (v View) confirmedWarning() string {
	grave, _ := v.items().Split(briefing.Kind.Grave)
	switch len(grave) {
	case 0:
		return ""
	case 1:
		return "WARNING: " + grave[0].Kind.Gist() + factSeparator
	}
	return "WARNING: " + grave[0].Kind.Gist() + " The card has more." + factSeparator
}

// confirmedCall describes the call in at most room units: by its summary's fields, or else by its target and its values.
func (v View) confirmedCall(room int) string {
	if v.isRun() {
		return v.summaryTitle(room)
	}
	if len(describe.LeadFields(v.Ticket)) > 0 {
		title := v.summaryTitle(room / 2)
		text := title + factSeparator + describe.Lead(v.Ticket, room-describe.Units(title+factSeparator))
		return text + v.beyondSummary(room-describe.Units(text))
	}
	text := describe.ShortASCII(describe.Verb(v.Ticket.Call), 10) + " "
	if title := v.summaryTitle(room / 3); title != "" {
		text = title + factSeparator + text
	}
	values := v.Values()
	forTarget := room - describe.Units(text)
	if len(values) > 0 {
		forTarget = (forTarget - roomCount) * 2 / 3
	}
	text += describe.ShortPath(v.Target(), forTarget)
	shown := fittingValues(values, room-describe.Units(text), roomCount)
	text = strings.Join(append([]string{text}, shown...), factSeparator)
	if left := len(values) - len(shown); left > 0 {
		text += factSeparator + "+ " + plural.Count(left, "more value", "more values") + " on the card"
	}
	return text
}

// beyondSummary returns the body's values that the summary leaves out, as far as they fit. One of them, such as a currency,
// can contradict the title.
func (v View) beyondSummary(room int) (text string) {
	shown, _ := v.inFields()
	if shown.Text == "" {
		return ""
	}
	for _, value := range fittingValues(strings.Split(shown.Text, "\n"), room, 0) {
		text += factSeparator + value
	}
	return text
}

// fittingValues returns the values that fit in room units, each after one separator. Unless all fit, it keeps forRest units
// free. It cuts no value, because the start of an amount reads as a smaller amount.
func fittingValues(values []string, room, forRest int) (shown []string) {
	if describe.Units(factSeparator+strings.Join(values, factSeparator)) <= room {
		return values
	}
	for _, value := range values {
		if size := describe.Units(factSeparator + value); size <= room-forRest {
			shown = append(shown, value)
			room -= size
		}
	}
	return shown
}

// whenSent returns the end of the confirmation, or "" if the call is simply sent after the last approval.
func (v View) whenSent() string {
	switch {
	case v.isRun():
		return factSeparator + runConsequence
	case v.Now.Before(v.Ticket.NotBefore):
		return factSeparator + "The call is not sent before " + v.Ticket.NotBefore.UTC().Format("2006-01-02 15:04 UTC") + "."
	case v.Ticket.SentOnRepeat():
		return factSeparator + "The call is sent when it is approved and a request is waiting."
	}
	return ""
}
