package db

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// late is a transaction that waits for as few answers as it can: it begins with its first statements, in the same round trip, and what
// is written [late.Later] goes with whatever is sent next, at the latest with the commit. Those that change tickets are two round trips
// long then. There are some for every ticket, other tickets and endpoints wait for their locks, and a managed Postgres is a millisecond
// away.
type late struct {
	pgx.Tx // nil: of savepoints and large objects there are none here

	pool *pgxpool.Pool
	conn *pgxpool.Conn // nil until it has begun, and once it is over
	kept []*pgx.QueuedQuery
	then []func()
	over bool
}

// within is [pgx.BeginFunc] with such a transaction.
func within(ctx context.Context, pool *pgxpool.Pool, do func(pgx.Tx) error) (err error) {
	t := &late{pool: pool}
	defer func() {
		if failed := t.Rollback(ctx); failed != nil && !errors.Is(failed, pgx.ErrTxClosed) {
			err = failed
		}
	}()
	if err := do(t); err != nil {
		return err
	}
	return t.Commit(ctx)
}

// Later has statements sent with the next ones. Their errors are those of what is sent then.
func (t *late) Later(b *pgx.Batch) { t.kept = append(t.kept, b.QueuedQueries...) }

// AfterCommit has something done once the commit is known to have succeeded. It must not wait.
func (t *late) AfterCommit(do func()) { t.then = append(t.then, do) }

// SendBatch sends what has been kept, and b.
func (t *late) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	if t.over {
		return pgx.FailedBatchResults(b, pgx.ErrTxClosed)
	}
	before := t.kept
	t.kept = nil
	if t.conn == nil {
		conn, err := t.pool.Acquire(ctx)
		if err != nil {
			return pgx.FailedBatchResults(b, err)
		}
		t.conn = conn
		before = slices.Insert(before, 0, &pgx.QueuedQuery{SQL: "begin"})
	}
	res := t.conn.SendBatch(ctx, &pgx.Batch{QueuedQueries: slices.Concat(before, b.QueuedQueries)})
	for _, q := range before {
		if err := answer(q, res); err != nil {
			_ = res.Close()
			return pgx.FailedBatchResults(b, err)
		}
	}
	return res
}

// answer reads the answer to a statement, for whoever wants to know it.
func answer(q *pgx.QueuedQuery, res pgx.BatchResults) error {
	if q.Fn != nil {
		return q.Fn(res)
	}
	_, err := res.Exec()
	return err
}

// flush sends what has been kept.
func (t *late) flush(ctx context.Context) error {
	if t.conn != nil && len(t.kept) == 0 {
		return nil
	}
	return t.SendBatch(ctx, &pgx.Batch{}).Close()
}

// Commit commits, together with what has been kept. Where somebody wants to know an answer to that, it is sent before: the commit may
// depend on it.
func (t *late) Commit(ctx context.Context) error {
	if t.conn == nil && len(t.kept) == 0 {
		t.over = true
		return nil
	}
	if slices.ContainsFunc(t.kept, func(q *pgx.QueuedQuery) bool { return q.Fn != nil }) {
		if err := t.flush(ctx); err != nil {
			return err
		}
	}
	b := &pgx.Batch{}
	b.Queue("commit").Exec(func(tag pgconn.CommandTag) error {
		if tag.String() == "ROLLBACK" {
			return pgx.ErrTxCommitRollback
		}
		return nil
	})
	if err := t.SendBatch(ctx, b).Close(); err != nil {
		return err
	}
	t.end()
	for _, do := range t.then {
		do()
	}
	return nil
}

// Rollback undoes everything. A connection that cannot is closed.
func (t *late) Rollback(ctx context.Context) error {
	if t.over || t.conn == nil {
		t.over = true
		return pgx.ErrTxClosed
	}
	defer t.end()
	if c := t.conn.Conn(); c.IsClosed() || c.PgConn().TxStatus() == 'I' {
		return pgx.ErrTxClosed // it is done, or nobody can say
	}
	_, err := t.conn.Exec(ctx, "rollback")
	if err != nil {
		_ = t.conn.Conn().Close(ctx) // already have an error to return
	}
	return err
}

func (t *late) end() {
	t.conn.Release()
	t.conn, t.over = nil, true
}

// Conn returns the connection, which has to have begun the transaction.
func (t *late) Conn() *pgx.Conn { return t.conn.Conn() }

// Exec sends what has been kept, and then this.
func (t *late) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if err := t.flush(ctx); err != nil {
		return pgconn.CommandTag{}, err
	}
	return t.conn.Exec(ctx, sql, args...)
}

// Query sends what has been kept, and then this.
func (t *late) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := t.flush(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).Query()
	}
	return t.conn.Query(ctx, sql, args...)
}

// QueryRow sends what has been kept, and then this.
func (t *late) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if err := t.flush(ctx); err != nil {
		return pgx.FailedBatchResults(&pgx.Batch{}, err).QueryRow()
	}
	return t.conn.QueryRow(ctx, sql, args...)
}

// CopyFrom sends what has been kept, and then these rows.
func (t *late) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error) {
	if err := t.flush(ctx); err != nil {
		return 0, err
	}
	return t.conn.CopyFrom(ctx, table, columns, rows)
}
