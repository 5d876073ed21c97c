package tickets

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/approvals"
)

// Outbox turns effects into jobs inside the transaction that caused them. The store calls it once
// per transaction. It is an interface, so that this package does not depend on River.
type Outbox interface {
	Enqueue(ctx context.Context, tx pgx.Tx, effects []approvals.Effect) error
}

// outboxTx is the transaction that an Outbox gets. With Queue, the jobs share a round trip with the tickets' writes. Any
// other statement sends those writes first, so it sees them.
type outboxTx struct{ *Tx }

func (tx outboxTx) Begin(ctx context.Context) (pgx.Tx, error) {
	if err := tx.Flush(ctx); err != nil {
		return nil, err
	}
	return tx.Tx.Begin(ctx)
}

func (tx outboxTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error) {
	if err := tx.Flush(ctx); err != nil {
		return 0, err
	}
	return tx.Tx.CopyFrom(ctx, table, columns, rows)
}

func (tx outboxTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	if err := tx.Flush(ctx); err != nil {
		return pgx.FailedBatchResults(b, err)
	}
	return tx.Tx.SendBatch(ctx, b)
}

func (tx outboxTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if err := tx.Flush(ctx); err != nil {
		return pgconn.CommandTag{}, err
	}
	return tx.Tx.Exec(ctx, sql, args...)
}

func (tx outboxTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := tx.Flush(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).Query()
	}
	return tx.Tx.Query(ctx, sql, args...)
}

func (tx outboxTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if err := tx.Flush(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).QueryRow()
	}
	return tx.Tx.QueryRow(ctx, sql, args...)
}
