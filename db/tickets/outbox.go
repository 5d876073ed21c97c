package tickets

import (
	"context"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
)

// Outbox turns effects into jobs inside the transaction that caused them. The store calls it once
// per transaction, with a [*Tx] whose writes are still queued. It is an interface, so that this package does not depend on River.
type Outbox interface {
	Enqueue(ctx context.Context, tx pgx.Tx, effects []approvals.Effect) error
}
