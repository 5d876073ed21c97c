package tickets

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/feed"
	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
)

// Tx is a transaction that opens or changes tickets. The methods of pgx.Tx run at once. Queue and AddRow collect
// statements, which Flush sends in one round trip. BEGIN goes with the first flush, and COMMIT with what is left at the end.
type Tx struct {
	pgx.Tx

	// Exclusive means that the transaction serves one caller and may wait for locks.
	Exclusive bool

	queued   pgx.Batch
	bulks    []bulkRows
	shared   map[[2]string]any // the results of QueueShared
	recorded []*Change
	onCommit []func()
}

// A transaction costs as much as about ten of its submits or changes. So another starts only for as many items as are
// running, or for minParallelBatch, or for an item that has waited for maxParallelDelay. Light traffic hardly waits.
const (
	minParallelBatch = 16
	maxParallelDelay = 50 * time.Millisecond
	parallelPoll     = 2 * time.Millisecond // how often the queue is checked meanwhile
)

// parallelDelay is the [batch.Config.Delay] of submits and changes.
func parallelDelay(l batch.Load) time.Duration {
	if l.Queued >= min(l.Running, minParallelBatch) {
		return 0
	}
	return min(maxParallelDelay-l.Waited, parallelPoll)
}

// inTicketTx runs write in a transaction, enqueues the jobs of the recorded transitions and
// commits. It then publishes the transitions.
func (s *Store) inTicketTx(ctx context.Context, pool *pgxpool.Pool, exclusive bool, write func(context.Context, *Tx) error) error {
	return pg.Retry(ctx, func() error {
		tx := &Tx{Exclusive: exclusive}
		err := pg.InLazyTx(ctx, pool, func(lazy *pg.LazyTx) error {
			tx.Tx = lazy
			if err := write(ctx, tx); err != nil {
				return err
			}
			err := s.enqueueJobs(ctx, tx)
			lazy.Last = tx.take()
			return err
		})
		if err != nil {
			return err
		}
		for _, c := range tx.recorded {
			t := c.after()
			s.cache.add(t)
			feed.Publish(s.feed, t)
			s.committed(c.Transition)
		}
		for _, f := range tx.onCommit {
			f()
		}
		return nil
	})
}

func (s *Store) enqueueJobs(ctx context.Context, tx *Tx) error {
	if len(tx.recorded) == 0 {
		return nil
	}
	var effects []approvals.Effect
	for _, c := range tx.recorded {
		effects = append(effects, c.Transition.Effects...)
	}
	if err := s.outbox.Enqueue(ctx, tx, effects); err != nil {
		return fmt.Errorf("enqueue jobs: %w", err)
	}
	return nil
}

// AfterCommit has f called if the transaction commits. f must not block.
func (tx *Tx) AfterCommit(f func()) { tx.onCommit = append(tx.onCommit, f) }

// Queue adds a statement to the next flush.
func (tx *Tx) Queue(sql string, args ...any) *pgx.QueuedQuery {
	return tx.queued.Queue(sql, args...)
}

// QueueShared queues a query for one row, unless the next flush has it with the same args. The changes of a batch thus
// share the query. That flush sets the result. The same sql must always come with the same scan.
func QueueShared[T any](tx *Tx, sql string, scan func(pgx.Row) (T, error), args ...any) *T {
	key := [2]string{sql, fmt.Sprintf("%#v", args)}
	if result, ok := tx.shared[key].(*T); ok {
		return result
	}
	if tx.shared == nil {
		tx.shared = make(map[[2]string]any)
	}
	result := new(T)
	tx.shared[key] = result
	tx.Queue(sql, args...).QueryRow(func(row pgx.Row) (err error) {
		*result, err = scan(row)
		return err
	})
	return result
}

// AddRow adds a row to a bulk statement of the next flush.
func (tx *Tx) AddRow(statement *pg.Bulk, values ...any) {
	i := slices.IndexFunc(tx.bulks, func(b bulkRows) bool { return b.statement == statement })
	if i < 0 {
		i, tx.bulks = len(tx.bulks), append(tx.bulks, bulkRows{statement: statement})
	}
	tx.bulks[i].rows.Add(values...)
}

// Flush sends the queued statements, then the bulk statements in the order of their first rows.
func (tx *Tx) Flush(ctx context.Context) error {
	b := tx.take()
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}

// take removes and returns the statements of the next flush.
func (tx *Tx) take() pgx.Batch {
	b := tx.queued
	for _, rows := range tx.bulks {
		rows.statement.Queue(&b, rows.rows)
	}
	tx.queued, tx.bulks, tx.shared = pgx.Batch{}, nil, nil
	return b
}

// bulkRows is a bulk statement with the rows collected for it.
type bulkRows struct {
	statement *pg.Bulk
	rows      pg.Columns
}
