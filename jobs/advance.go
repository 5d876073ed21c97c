package jobs

import (
	"context"
	"errors"
	"fmt"

	"countersign/approvals"
	"countersign/db/tickets"
)

// advancer changes tickets. *db.Store implements it.
type advancer interface {
	Advance(ctx context.Context, ref tickets.Ref, decide tickets.Decide) (approvals.Ticket, error)
}

// advance changes one ticket, and returns a panic as an error.
func advance(ctx context.Context, store advancer, id string, decide tickets.Decide) (_ approvals.Ticket, err error) {
	defer recoverAsError(&err)
	return store.Advance(ctx, tickets.Ref{ID: id}, decide)
}

// recoverAsError turns a panic into an error. Defer it around the work on one ticket in a loop. The domain may panic on
// rows that were edited outside the service. Outside a job, that would crash the process, and again after every
// restart.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the stored ticket is inconsistent: %v", p)
	}
}

// ignoreRefusal returns nil for a domain refusal, which means that the ticket has already moved on.
func ignoreRefusal(err error) error {
	var refusal *approvals.Error
	if errors.As(err, &refusal) {
		return nil
	}
	return err
}
