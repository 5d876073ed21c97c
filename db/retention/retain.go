package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/db/tickets"
)

// ErrMayNotRetain means that the database login may not delete tickets.
var ErrMayNotRetain = errors.New("the database login is not a member of countersign_shredder: use a login with that role to delete tickets")

// ErrRetaining means that another process is deleting tickets.
var ErrRetaining = errors.New("another countersign audit retain is running on this database: run this again when it has finished")

// Retaining runs f, which calls Retain and DeleteRetained, under a lock, because two runs would block each other. It
// returns ErrRetaining if the lock is taken. The lock uses one more connection of the pool.
func Retaining(ctx context.Context, pool *pgxpool.Pool, f func(context.Context) error) error {
	result := ErrRetaining
	err := pg.Exclusively(ctx, pool, "retention", func(ctx context.Context) error {
		result = f(ctx)
		return nil
	})
	return cmp.Or(err, result)
}

// Retain marks all tickets from before a month for deletion, and records that in the audit log. month is the start of
// that month in UTC. [DeleteRetained] then deletes the tickets. Retain itself deletes old versions of the configuration.
//
// Retain refuses if one of them is open, has an unknown outcome or a pending callback, reserves a unique value, or has an
// event that no checkpoint covers. It returns false if they were already marked.
func Retain(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, month time.Time, by approvals.Actor) (audit.Retained, bool, error) {
	if what, due, err := WouldRetain(ctx, pool, signer, month); err != nil || !due { // check first, without blocking writers
		return what, due, err
	}
	return retain(ctx, pool, signer, month, by, false)
}

// WouldRetain returns what Retain would do, and changes nothing.
func WouldRetain(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, month time.Time) (audit.Retained, bool, error) {
	return retain(ctx, pool, signer, month, approvals.Actor{Kind: approvals.ActorPerson}, true)
}

// retainTimeout bounds one statement of a retention. The first statement reads a whole month, which is the smallest unit
// that can be deleted.
const retainTimeout = "1h"

// errUnfinishedRun means that an earlier run was interrupted.
var errUnfinishedRun = errors.New("an earlier run did not finish deleting its tickets: run countersign audit retain without --dry-run to finish it")

// errDryRun rolls back a dry run.
var errDryRun = errors.New("dry run")

func retain(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, month time.Time, by approvals.Actor, dry bool) (what audit.Retained, done bool, err error) {
	recorder := auditlog.NewRecorder(pool, signer)
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		what = audit.Retained{Until: month.UTC()}
		if err := lockOldTickets(ctx, tx, month, dry); err != nil {
			return err
		}
		var tickets *int64
		if err := asShredder(ctx, tx, `SELECT * FROM retain_from($1)`, []any{month}, &what.FirstKept, &tickets, &what.Entries); err != nil {
			return err
		}
		if done = tickets != nil; !done {
			return nil
		}
		for _, check := range []func(context.Context, pgx.Tx, string) error{checkKeysExpired, checkOutcomesKnown, reservations.CheckFree} {
			if err := check(ctx, tx, what.FirstKept); err != nil {
				return err
			}
		}
		if err := deleteConfigVersions(ctx, recorder, tx, what, by); err != nil {
			return err
		}
		what.Tickets = *tickets
		for _, part := range what.Parts() {
			if err := auditlog.AppendEvent(ctx, recorder, tx, audit.Stream, audit.TypeRetained, by, part); err != nil {
				return err
			}
		}
		if dry {
			return errDryRun
		}
		return nil
	})
	if errors.Is(err, errDryRun) {
		err = nil
	}
	return what, done, retentionError(err)
}

// lockOldTickets locks the tickets from before a month. It waits for changes in progress, and later changes wait and then
// see the retention. The tickets of an earlier run must be deleted by now, because their events would look like events
// that the log lacks.
func lockOldTickets(ctx context.Context, tx pgx.Tx, month time.Time, dry bool) error {
	var begun, ahead bool
	var stopReason string
	err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM audit_events WHERE ticket_id < (SELECT max(before) FROM retentions)), $1 > now(),
		coalesce((SELECT max(reason) FROM audit_status WHERE held), '')`, month).Scan(&begun, &ahead, &stopReason)
	switch {
	case err != nil:
		return err
	case stopReason != "": // the investigation needs the data
		return fmt.Errorf("the audit log is held, so no tickets can be deleted until you run countersign audit continue: %s", stopReason)
	case ahead:
		return fmt.Errorf("the month before %s is not over yet", month.UTC().Format(time.DateOnly))
	case begun:
		return errUnfinishedRun
	}
	if dry {
		return nil
	}
	if _, err := tx.Exec(ctx, `SET LOCAL statement_timeout = '`+retainTimeout+`'`); err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `SELECT count(*) FROM (SELECT FROM tickets WHERE id < $1 FOR SHARE) t`, tickets.FirstTicketID(month))
	return err
}

// checkKeysExpired refuses if a ticket to be deleted has a valid Idempotency-Key, because a retry would then send the call
// again.
func checkKeysExpired(ctx context.Context, tx pgx.Tx, firstKept string) error {
	var id string
	err := tx.QueryRow(ctx, `SELECT t.id FROM idempotency_keys k JOIN tickets t ON t.id = k.ticket_id
		WHERE t.id < $1 AND t.finished_at > clock_timestamp() - $2::interval ORDER BY t.id LIMIT 1`, firstKept, KeysKept).Scan(&id)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("ticket %s ended less than a day ago, and its Idempotency-Key is still valid: run this again tomorrow", id))
}

// checkOutcomesKnown refuses if a ticket to be deleted is the only record of a call that may have taken effect.
func checkOutcomesKnown(ctx context.Context, tx pgx.Tx, firstKept string) error {
	var n int
	var id string
	err := tx.QueryRow(ctx, `SELECT count(*), coalesce(min(id), '') FROM tickets WHERE id < $1 AND state = 'outcome_unknown'`, firstKept).Scan(&n, &id)
	if err != nil || n == 0 {
		return err
	}
	return fmt.Errorf("tickets of that time with an unknown outcome: %d, the first is %s. Resolve each with countersign resolve, and run this again", n, id)
}

// retainedBatch is how many tickets one transaction deletes, and entriesBatch how many log entries.
const (
	retainedBatch = 500
	entriesBatch  = 10_000
)

// DeleteRetained deletes the tickets that Retain marked, in small transactions, and can resume an interrupted run. It
// then drops their events with the monthly partitions, and deletes the access records of those months and
// the log entries of both. The Merkle tree stays.
// progress receives a label and a running count, and may be nil.
func DeleteRetained(ctx context.Context, pool *pgxpool.Pool, progress func(what string, n int64)) (total int64, err error) {
	if progress == nil {
		progress = func(string, int64) {}
	}
	for n := int64(1); n > 0; total += n {
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			return asShredder(ctx, tx, `SELECT delete_retained($1)`, []any{retainedBatch}, &n)
		})
		if err != nil {
			return total, retentionError(err)
		}
		progress("tickets deleted", total+n)
	}
	for months, more := int64(1), true; more; months++ {
		if more, err = dropMonth(ctx, pool); err != nil {
			return total, err
		}
		if more {
			progress("months of events deleted", months)
		}
	}
	if err := deleteAccess(ctx, pool, progress); err != nil {
		return total, err
	}
	return total, deleteEntries(ctx, pool, progress)
}

// deleteAccess deletes the access records of the marked months with their log entries, one stream per transaction.
func deleteAccess(ctx context.Context, pool *pgxpool.Pool, progress func(string, int64)) error {
	for total := int64(0); ; {
		var n int64
		var more bool
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			return asShredder(ctx, tx, `SELECT * FROM delete_retained_access()`, nil, &n, &more)
		})
		if err != nil || !more {
			return retentionError(err)
		}
		total += n
		progress("access records deleted", total)
	}
}

// deleteEntries deletes the log entries of tickets that this run or an earlier one marked.
func deleteEntries(ctx context.Context, pool *pgxpool.Pool, progress func(string, int64)) error {
	for after, total := "", int64(0); ; {
		var last *string
		var n int64
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			var before int64 // the session's count can include earlier transactions
			const deleted = `SELECT pg_stat_get_xact_tuples_deleted('audit_leaves'::regclass) - $1`
			if err := tx.QueryRow(ctx, deleted, 0).Scan(&before); err != nil {
				return err
			}
			if err := asShredder(ctx, tx, `SELECT delete_retained_entries($1, $2)`, []any{after, entriesBatch}, &last); err != nil {
				return err
			}
			return tx.QueryRow(ctx, deleted, before).Scan(&n)
		})
		if err != nil || last == nil {
			return retentionError(err)
		}
		after = *last
		total += n
		progress("log entries processed", total)
	}
}

// dropTries is the number of attempts to lock a partition. Writers queue behind an attempt that waits for a reader, so
// dropPause lets them catch up between attempts.
const (
	dropTries = 10
	dropPause = time.Second
)

// dropMonth drops the partition of one marked month, and reports whether there was one.
func dropMonth(ctx context.Context, pool *pgxpool.Pool) (more bool, err error) {
	for range dropTries {
		var month *string
		err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return asShredder(ctx, tx, `SELECT drop_retained_month()`, nil, &month) })
		if err == nil || !isLockFailure(err) {
			return month != nil, retentionError(err)
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(dropPause): //nolint:forbidigo // only a pause
		}
	}
	return false, errors.New("the tickets are deleted, but not their events: another session is reading the audit trail; run this again")
}

// isLockFailure reports whether err is a lock timeout or a deadlock.
func isLockFailure(err error) bool {
	return pg.HasCode(err, pg.LockNotAvailable, pg.Deadlock)
}

// asShredder runs a one-row query as [ShredderRole], and then returns to the service's role.
func asShredder(ctx context.Context, tx pgx.Tx, sql string, args []any, into ...any) error {
	if _, err := tx.Exec(ctx, `SET LOCAL ROLE countersign_shredder; SET LOCAL statement_timeout = '`+retainTimeout+`'`); err != nil {
		return err
	}
	if err := tx.QueryRow(ctx, sql, args...).Scan(into...); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `SET LOCAL ROLE `+pg.AppRole)
	return err
}

// retentionError maps an error of a retention. For a refusal by the database, it returns the database's message.
func retentionError(err error) error {
	var pgErr *pgconn.PgError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &pgErr) && (pgErr.Code == "55000" || pgErr.Code == "22023"): // raised by retain_from
		return errors.New(pgErr.Message)
	case pg.HasCode(err, pg.InsufficientPrivilege):
		return ErrMayNotRetain
	}
	return pg.Classify(fmt.Errorf("delete old tickets: %w", err))
}
