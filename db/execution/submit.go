package execution

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
)

// SubmitAndBegin is Submit for a call that the submitting process sends at once. The transaction that opens the ticket
// also commits the claim and the send intent that begin returns. The call must count against no lane.
//
// begin may run more than once, and may return an empty transition. It does not run for a replay, or while calls are
// stopped. Once the submit is queued, SubmitAndBegin waits for its transaction even if ctx ends. After an error the
// intent may be committed; see [Store.AwaitSubmit].
func (s *Store) SubmitAndBegin(ctx context.Context, req tickets.SubmitRequest, begin func(approvals.Ticket, time.Time) approvals.Transition) (tickets.SubmitResult, error) {
	var stops *stopState
	return tickets.SubmitWith(ctx, s.tickets, req, tickets.Sequel{
		Read: func(tx *tickets.Tx) { stops = tickets.QueueShared(tx, stopsSQL, s.readStops) },
		Decide: func(t approvals.Ticket, now time.Time) approvals.Transition {
			if stops.check() != nil {
				return approvals.Transition{}
			}
			return begin(t, now)
		},
	})
}

// AwaitSubmit waits until a submit that returned an error has been committed or rolled back.
func (s *Store) AwaitSubmit(ctx context.Context, req tickets.SubmitRequest) error {
	return tickets.AwaitSubmit(ctx, s.tickets, req)
}
