package pg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
)

// LazyTx is a transaction whose BEGIN and COMMIT share the round trips of its first and last batch.
// The first call must be SendBatch, Exec, Query or QueryRow.
type LazyTx struct {
	pgx.Tx // nil until the first statement

	// Last has the statements that run last, together with COMMIT.
	Last pgx.Batch

	pool *pgxpool.Pool
	conn *pgxpool.Conn
}

// InLazyTx is [pgx.BeginFunc] for a [LazyTx]: it commits if f returns nil, and otherwise rolls back.
//
// If the rollback fails, its error replaces that of f. What f read is then not known to be durable, so a refusal that
// rests on it must not reach a client.
func InLazyTx(ctx context.Context, pool *pgxpool.Pool, f func(*LazyTx) error) error {
	tx := &LazyTx{pool: pool}
	defer func() {
		if tx.conn != nil {
			_ = tx.rollback(ctx) // a failure closes the connection
			tx.conn.Release()
		}
	}()
	err := f(tx)
	switch {
	case err == nil:
		return tx.commit(ctx)
	case tx.conn == nil, Unavailable(err), errors.Is(err, context.Canceled):
		return err
	}
	return cmp.Or(tx.rollback(ctx), err)
}

// rollback does nothing if the transaction has ended.
func (tx *LazyTx) rollback(ctx context.Context) error {
	const idle = 'I'
	if tx.conn.Conn().PgConn().TxStatus() == idle {
		return nil
	}
	if err := tx.Rollback(ctx); !errors.Is(err, pgx.ErrTxClosed) {
		return err
	}
	return nil
}

// commit sends Last and COMMIT. Postgres skips the COMMIT if a statement fails.
func (tx *LazyTx) commit(ctx context.Context) error {
	b := &tx.Last
	readsResult := slices.ContainsFunc(b.QueuedQueries, func(q *pgx.QueuedQuery) bool { return q.Fn != nil })
	if readsResult { // its reader may still fail the transaction
		if err := tx.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		b = &pgx.Batch{}
	}
	if tx.Tx == nil && b.Len() == 0 {
		return nil
	}
	reached := false
	b.Queue("commit").Fn = func(results pgx.BatchResults) error {
		reached = true
		tag, err := results.Exec()
		if err == nil && tag.String() != "COMMIT" {
			return pgx.ErrTxCommitRollback
		}
		return err
	}
	err := tx.SendBatch(ctx, b).Close()
	_, refused := errors.AsType[*pgconn.PgError](err)
	skipped := tx.conn == nil || (refused && !reached)
	if Unavailable(err) && !skipped {
		return fmt.Errorf("%w: %w", durable.ErrCommitUnknown, err)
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
	var results pgx.BatchResults
	var err error
	if tx.conn, err = tx.pool.Acquire(ctx); err == nil {
		results = tx.conn.SendBatch(ctx, first)
	} else {
		results = pgx.FailedBatchResults(first, err)
	}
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
