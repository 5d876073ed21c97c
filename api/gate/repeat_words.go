package gate

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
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
	if r.waiter.Caveat == repeat.NoCaveat || how.Incomplete { // a cut response is an error of its own
		return ""
	}
	age, _ := r.Age()
	made := fmt.Sprintf("The call was NOT made again. An identical call WAS made %s ago, as ticket %s", age, r.Ticket.ID)
	switch {
	case how.WithResult && !r.MayBeRetry():
		return made + ". If this is a retry after a timeout, that was your call, and no further retry is needed." +
			" To make the call again on purpose, send the same request once more: that is a new call."
	case repeat.InvitesSecondWrite(r.effect, how.Status):
		made += fmt.Sprintf(". It got status %d, so it may have taken effect", how.Status)
	default:
		made += ", but no client received its result"
	}
	return r.withPauseAdvice(made) + "."
}

// InProgressNotice tells a client that may be retrying that the first call has not ended.
func (r *Request) InProgressNotice() string {
	return r.withPauseAdvice("The call was NOT made again. An identical call is in progress, as ticket "+r.Ticket.ID+
		", and this request may be its retry") + "."
}

// withPauseAdvice says how to send a call again whose ticket the request got only as a warning. It leaves the text for any
// other request as it is.
func (r *Request) withPauseAdvice(text string) string {
	var wait string
	switch r.waiter.Caveat {
	case repeat.EndedEarlier:
		wait = "do not send this request for %.0f minutes"
	case repeat.MayBeRetry:
		wait = "wait until %.0f minutes after its end"
	case repeat.NoCaveat, repeat.OtherKey:
		return text
	}
	return fmt.Sprintf("%s. To make the call again on purpose, first GET %s/result with your key, or "+wait+". It is then a new call",
		strings.TrimSuffix(text, "."), r.gate.PublicURL+TicketPath(r.Ticket.ID), repeat.RetryPause.Minutes())
}
