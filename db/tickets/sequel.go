package tickets

import (
	"context"
	"fmt"
	"time"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// Sequel is a change that commits together with the ticket that a submit opens. The ticket's row is then written once.
type Sequel struct {
	// Read queues the queries that Decide needs. They must not write.
	Read func(tx *Tx)
	// Decide returns the change, or an empty transition. It may run more than once, and does not run for a replay. The
	// new row can take a claim and a send intent, but no other change; see insertTickets.
	Decide func(t approvals.Ticket, now time.Time) approvals.Transition
}

// SubmitWith is [Store.Submit] with a sequel. Once the submit is queued, SubmitWith waits for the end of its
// transaction even if ctx ends, because the caller must act on what was committed.
func SubmitWith(ctx context.Context, s *Store, req SubmitRequest, sequel Sequel) (SubmitResult, error) {
	req.sequel = &sequel
	return s.Submit(ctx, req)
}

// withSequel appends the submit's sequel, if any, to the first transition of its ticket.
func (sub *submission) withSequel(opened approvals.Transition) approvals.Transition {
	if sub.req.sequel == nil {
		return opened
	}
	if next := sub.req.sequel.Decide(opened.Ticket, sub.opening.Now); !next.Empty() {
		return opened.Then(next)
	}
	return opened
}

// AwaitSubmit waits until the transaction of a submit that returned an error has ended in the database. Its
// commit may still be in progress, and no query sees its ticket until then. AwaitSubmit writes nothing.
func AwaitSubmit(ctx context.Context, s *Store, req SubmitRequest) error {
	tx, err := s.pool.Begin(ctx)
	if err == nil {
		defer tx.Rollback(ctx) //nolint:errcheck // a failure closes the connection, which also rolls back
		req.Submission.Call.Key = encryption.NewKey(req.Submission.Caller)
		_, err = claimKeys(ctx, &Tx{Tx: tx}, []*submission{{req: req}}) // waits for the transaction that has the key
	}
	if err != nil {
		return pg.Classify(fmt.Errorf("wait for the submit of ticket %s: %w", req.Submission.ID, err))
	}
	return nil
}
