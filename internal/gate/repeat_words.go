package gate

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"countersign/internal/call/repeat"
)

// This file says what a client is told about the earlier call that its request repeats.

// Uncollected returns the caller's latest identical call that was sent, and whose outcome no client has got. The caller
// may believe that this request joined it.
func (r *Request) Uncollected(ctx context.Context) (_ repeat.Past, found bool) {
	if ctx.Err() != nil {
		return repeat.Past{}, false // the client has left
	}
	ctx, cancel := context.WithTimeout(ctx, r.gate.Timeout/3)
	defer cancel()
	history, err := r.gate.Store.CallHistory(ctx, r.Ticket, r.Upstream.Preset)
	if err != nil {
		r.gate.Log.WarnContext(ctx, "cannot look for an earlier identical call", slog.String("ticket_id", r.Ticket.ID), slog.Any("error", err))
	}
	for _, past := range history.Sent {
		if past.Uncollected {
			return past, true
		}
	}
	return repeat.Past{}, false
}

// Age returns how old the outcome is, if it was stored before the request arrived.
func (r *Request) Age() (age time.Duration, stored bool) {
	return max(r.gate.Now().Sub(r.Ticket.FinishedAt), 0).Truncate(time.Second), r.arrivedLate
}

// AgeNotice says in words what Age returns.
func (r *Request) AgeNotice() string {
	age, _ := r.Age()
	return fmt.Sprintf("Countersign: this result was stored %s ago, at %s, for ticket %s. The call was not sent again for this request.",
		age, r.Ticket.FinishedAt.UTC().Format(time.RFC3339), r.Ticket.ID)
}

// Caveat returns what the client must be told instead of a success, or "". how is what [Request.HandOver] was given.
func (r *Request) Caveat(how Handover) string {
	age, _ := r.Age()
	made := fmt.Sprintf("The call was NOT made again. An identical call WAS made %s ago, as ticket %s", age, r.Ticket.ID)
	const again = " To make the call again on purpose, send the same request once more: that is a new call."
	switch caveat := r.waiter.Caveat; {
	case caveat == repeat.NoCaveat, how.Incomplete && caveat != repeat.MayBeUndone: // a cut response is an error of its own
		return ""
	case caveat == repeat.MayBeUndone:
		return made + ". A later write may have undone it, so check the upstream." + again
	case caveat == repeat.EndedEarlier && !how.WithResult:
		return made + ", but no client received its result."
	}
	return made + ". If this is a retry after a timeout, that was your call, and no further retry is needed." + again
}
