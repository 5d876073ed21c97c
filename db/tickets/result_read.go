package tickets

import (
	"context"
	"fmt"

	"countersign/approvals"
)

// ResultRead is the type of the service event that records who read the result of a sensitive call.
const ResultRead = "result.read"

// TicketStream returns the name of the stream of service events about a ticket, such as [ResultRead].
func TicketStream(id string) string { return "ticket/" + id }

// ReadResult is [Store.Result] for a result that will be shown to by. If the rule marks the call as sensitive, it first
// records the read in the audit log, and fails if it cannot.
func (s *Store) ReadResult(ctx context.Context, ref Ref, by approvals.Actor) (approvals.Result, error) {
	result, err := s.Result(ctx, ref)
	if err != nil {
		return approvals.Result{}, err
	}
	t, err := s.Ticket(ctx, ref)
	if err != nil || !t.Plan.Sensitive {
		return result, err
	}
	what := map[string]string{"ticket_id": t.ID, "digest": result.Digest}
	if err := s.auditlog.NoteServiceEvent(ctx, TicketStream(t.ID), ResultRead, by, what); err != nil {
		return approvals.Result{}, fmt.Errorf("record the read of the result of ticket %s: %w", t.ID, err)
	}
	return result, nil
}
