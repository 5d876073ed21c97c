package pg

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
)

// LazyTx is a transaction that begins with its first statement. If that is a batch, BEGIN shares its round trip.
// The first call must be SendBatch, Exec, Query or QueryRow.
type LazyTx struct {
	pgx.Tx // nil until the first statement

	pool *pgxpool.Pool
}

// InLazyTx is [pgx.BeginFunc] for a [LazyTx]: it commits if f returns nil, and otherwise rolls back.
//
// If the rollback fails, its error replaces that of f. What f read is then not known to be durable, so a refusal that
// rests on it must not reach a client.
func InLazyTx(ctx context.Context, pool *pgxpool.Pool, f func(*LazyTx) error) error {
	tx := &LazyTx{pool: pool}
	defer func() {
		if tx.Tx != nil {
			_ = tx.Rollback(ctx) // does nothing after a commit; a failure closes the connection
		}
	}()
	err := f(tx)
	switch {
	case tx.Tx == nil, Unavailable(err), errors.Is(err, context.Canceled):
		return err
	case err == nil:
		if err = tx.Commit(ctx); Unavailable(err) {
			err = fmt.Errorf("%w: %w", durable.ErrCommitUnknown, err)
		}
		return err
	}
	if failed := tx.Rollback(ctx); failed != nil && !errors.Is(failed, pgx.ErrTxClosed) {
		return failed
	}
	return err
}

// SendBatch implements [pgx.Tx].
func (tx *LazyTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	if tx.Tx != nil {
		return tx.Tx.SendBatch(ctx, b)
	}
	first := &pgx.Batch{}
	first.BeginTx(pgx.TxOptions{})
	first.QueuedQueries = append(first.QueuedQueries, b.QueuedQueries...)
	results := tx.pool.SendBatch(ctx, first)
	tx.Tx = results.Tx()
	_, _ = results.Exec() // the result of BEGIN; the next read or Close returns its error
	return results
}

// begin sends BEGIN alone, unless the transaction has begun. After an error, the transaction is closed.
func (tx *LazyTx) begin(ctx context.Context) error {
	if tx.Tx != nil {
		return nil
	}
	return tx.SendBatch(ctx, &pgx.Batch{}).Close()
}

// Exec implements [pgx.Tx].
func (tx *LazyTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if err := tx.begin(ctx); err != nil {
		return pgconn.CommandTag{}, err
	}
	return tx.Tx.Exec(ctx, sql, args...)
}

// Query implements [pgx.Tx].
func (tx *LazyTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := tx.begin(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).Query()
	}
	return tx.Tx.Query(ctx, sql, args...)
}

// QueryRow implements [pgx.Tx].
func (tx *LazyTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if err := tx.begin(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).QueryRow()
	}
	return tx.Tx.QueryRow(ctx, sql, args...)
}
