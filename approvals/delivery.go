package approvals

import "time"

// DeliveryAttempt is one attempt to post an event to a callback URL.
type DeliveryAttempt struct {
	// Seq is the event that is being delivered.
	Seq    int64 `json:"seq"`
	Number int   `json:"number"`
	// Status is the receiver's HTTP status, 0 when there was none.
	Status     int    `json:"status,omitempty"`
	DurationMS int64  `json:"duration_ms"`
	Error      string `json:"error,omitempty"`
	// NextAt is the time of the next attempt, or zero if there is none.
	NextAt time.Time `json:"next_at,omitzero"`
}

// Delivered records that the receiver accepted the event.
func (t Ticket) Delivered(worker string, a DeliveryAttempt, now time.Time) (Transition, error) {
	return t.delivery(worker, EventCallbackDelivered, a, now)
}

// DeliveryFailed records a failed attempt. With a.NextAt zero the delivery is exhausted;
// otherwise it is tried again then.
func (t Ticket) DeliveryFailed(worker string, a DeliveryAttempt, now time.Time) (Transition, error) {
	if a.NextAt.IsZero() {
		return t.delivery(worker, EventCallbackExhausted, a, now)
	}
	return t.delivery(worker, EventCallbackFailed, a, now)
}

func (t Ticket) delivery(worker string, typ EventType, a DeliveryAttempt, now time.Time) (Transition, error) {
	if t.Callback == nil || a.Seq < 1 || a.Seq > t.Version {
		return Transition{}, refuse(CodeConflict, "there is no such delivery")
	}
	a.Error = cleanDetail(a.Error)
	c := t.change(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, now)
	c.record(typ, t.State, Data{Delivery: &a})
	if typ == EventCallbackFailed {
		c.enqueue(Deliver{TicketID: t.ID, Seq: a.Seq, At: a.NextAt})
	} else if a.Seq == t.CallbackSeq {
		c.updateCard()
	}
	return c.done(), nil
}

// MaxAttempts is the maximum number of attempts per delivery, including manual redeliveries.
const MaxAttempts = 100

// RequestRedelivery records a request to post event seq again, as attempt number, regardless of earlier results. The
// message keeps its ID.
func (t Ticket) RequestRedelivery(actor Actor, seq int64, number int, now time.Time) (Transition, error) {
	switch {
	case t.Callback == nil || seq < 1 || seq > t.Version:
		return Transition{}, refuse(CodeConflict, "there is no such delivery")
	case !t.ShreddedAt.IsZero():
		return Transition{}, refuse(CodeShredded, "the ticket's data was destroyed, so the callback cannot be sent")
	case number > MaxAttempts:
		return Transition{}, refuse(CodeConflict, "the limit of %d attempts is reached", MaxAttempts)
	}
	c := t.change(actor, now)
	c.record(EventRedeliveryRequested, t.State, Data{Delivery: &DeliveryAttempt{Seq: seq, Number: number}})
	c.enqueue(Deliver{TicketID: t.ID, Seq: seq})
	if seq == t.CallbackSeq {
		c.updateCard()
	}
	return c.done(), nil
}

func (t Ticket) applyDelivery(e Event) Ticket {
	if e.Data.Delivery.Seq != t.CallbackSeq || t.CallbackState == CallbackDelivered {
		return t // the attempt is for another event, or repeats a delivered one
	}
	switch e.Type { //nolint:exhaustive // only the three delivery events come here
	case EventCallbackDelivered:
		t.CallbackState, t.CallbackRepeated = CallbackDelivered, false
	case EventCallbackExhausted:
		t.CallbackState = CallbackExhausted
	default:
		t.CallbackState = CallbackPending
	}
	return t
}

// Card identifies the message that shows a stage to its approvers.
type Card struct {
	Stage   int    `json:"stage"`
	Channel string `json:"channel"`
	TS      string `json:"ts"`
	// Version of the ticket that the card shows.
	Version int64 `json:"version,omitempty"`
}

// Notified records that a card was posted. If the card shows an older version of the ticket, it is rendered again.
func (t Ticket) Notified(worker string, card Card, now time.Time) (Transition, error) {
	c := t.change(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, now)
	c.record(EventNotified, t.State, Data{Card: &card})
	if card.Version != t.Version {
		c.updateCard() // the ticket changed while the card was being posted
	}
	return c.done(), nil
}
