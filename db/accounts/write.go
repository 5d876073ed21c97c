package accounts

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/internal/envelope"
)

// selectNewest selects the digest that running processes loaded last. $1 is how long a heartbeat lasts.
const selectNewest = `SELECT coalesce((SELECT accounts FROM processes WHERE accounts IS NOT NULL AND seen_at > clock_timestamp() - $1::interval
	GROUP BY accounts ORDER BY min(accounts_at) DESC, accounts LIMIT 1), '')`

// Report adds a writer's configuration to its heartbeat, and sets w.Since. It reports whether a running process has a newer one.
func (s *Store) Report(ctx context.Context, w *register.Writer, running time.Duration) (outdated bool, err error) {
	if w.Since.IsZero() {
		if err := s.pool.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&w.Since); err != nil {
			return false, pg.Classify(fmt.Errorf("read the database's clock: %w", err))
		}
	}
	var newest string
	b := &pgx.Batch{}
	b.Queue(`UPDATE processes SET accounts = $2, accounts_at = $3 WHERE id = $1 AND accounts_at IS DISTINCT FROM $3`, w.Process, w.Digest, w.Since)
	b.Queue(selectNewest, running).QueryRow(func(row pgx.Row) error { return row.Scan(&newest) })
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return false, pg.Classify(fmt.Errorf("report the accounts of this process: %w", err))
	}
	return newest != "" && newest != w.Digest, nil
}

// Record stores what a view adds to the register, with its event. It changes nothing unless the writer has the newest
// configuration. It replaces an unreadable register only if checkKeys finds that the keyset lacks no key.
func (s *Store) Record(ctx context.Context, w register.Writer, running time.Duration, view *register.View, checkKeys func(pgx.Tx) error) error {
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		if err := lock(ctx, tx); err != nil {
			return err
		}
		var newest string
		var now time.Time
		if err := tx.QueryRow(ctx, selectNewest+`, clock_timestamp()`, running).Scan(&newest, &now); err != nil {
			return err
		}
		if err := s.load(ctx, tx); err != nil {
			return err
		}
		view = view.On(s.Cache.Load())
		if newest != w.Digest || view.Recorded() {
			return nil
		}
		changes := view.Changes()
		if changes.Replaced {
			if err := checkKeys(tx); err != nil {
				return err
			}
		}
		by := approvals.Actor{Kind: approvals.ActorWorker, Name: "directory", Via: "job", Ref: w.Process}
		if err := auditlog.AppendEvent(ctx, s.auditlog, tx, register.Stream, register.TypeChanged, by, changes); err != nil {
			return err
		}
		return write(ctx, tx, s.box, view.Record(now.UTC()))
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("write the register: %w", err))
	}
	return s.Refresh(ctx)
}

// lock takes the exclusive lock. Votes and submits queue behind a waiting writer, so it gives up soon.
func lock(ctx context.Context, tx pgx.Tx) error {
	b := &pgx.Batch{}
	b.Queue(`SET LOCAL lock_timeout = '1s'`)
	b.Queue(`SELECT pg_advisory_xact_lock(` + lockKey + `)`)
	return tx.SendBatch(ctx, b).Close()
}

// write stores a register as that of the latest event.
func write(ctx context.Context, tx pgx.Tx, box *envelope.Box, r register.Register) error {
	var version string
	if err := tx.QueryRow(ctx, selectVersion).Scan(&version); err != nil {
		return err
	}
	plain, err := json.Marshal(r)
	if err != nil {
		return err
	}
	sealed, err := box.Seal(plain, sealName, version)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO account_register (sealed) VALUES ($1) ON CONFLICT (one) DO UPDATE SET sealed = $1`, sealed)
	return err
}

// Reseal encrypts the register again with the primary key. It leaves an unreadable one as it is.
func Reseal(ctx context.Context, tx pgx.Tx, box *envelope.Box) error {
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock_shared(`+lockKey+`)`); err != nil {
		return err
	}
	var version string
	var sealed []byte
	if err := tx.QueryRow(ctx, selectSealed).Scan(&version, &sealed); err != nil {
		return err
	}
	if r := open(box, version, sealed); version != "" && !r.Unreadable {
		return write(ctx, tx, box, *r)
	}
	return nil
}
