package keys

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/envelope"
)

// For each key in use, encryption_keys holds checkText, encrypted with that key and bound to checkContext.
const (
	checkText    = "countersign"
	checkContext = "encryption_check"
)

// ErrKeys means that the database holds data encrypted with a key that the keyset lacks.
var ErrKeys = errors.New("the keyset is not the one that this database was written with, or it lacks a key: " +
	"configure the previous keyset (to add a key to it, run countersign keys encryption --rotate)")

// CheckKeys returns ErrKeys unless this process can decrypt all stored data. It decrypts the test value of each key in
// use, and stores one for its own primary key.
//
// It also records that the primary key is in use, so call it periodically. Data is re-encrypted only after no process
// uses its key.
func (s *Store) CheckKeys(ctx context.Context) error { return UseKeys(ctx, s.pool, s.box) }

// UseKeys is [Store.CheckKeys] without a Store.
func UseKeys(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) error {
	primary := box.Primary()
	sealed, err := box.Seal([]byte(checkText), checkContext)
	if err != nil {
		return err
	}
	var refusal error
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		// If two processes first start with different keys, the second must see the first one's key.
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended('countersign/keys', 0))`); err != nil {
			return err
		}
		// Record the use even if the check below fails.
		if _, err := tx.Exec(ctx, `UPDATE encryption_keys SET used_at = clock_timestamp(), kept = false WHERE prefix = $1`, primary); err != nil {
			return err
		}
		if refusal = checkDecryptsAll(ctx, tx, box); refusal != nil {
			return ignoreErrKeys(refusal)
		}
		_, err := tx.Exec(ctx, `INSERT INTO encryption_keys (prefix, sealed) VALUES ($1, $2) ON CONFLICT DO NOTHING`, primary, sealed)
		return err
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("check the keys: %w", err))
	}
	return refusal
}

// CheckIn returns ErrKeys unless this process can decrypt all stored data. It writes nothing.
func CheckIn(ctx context.Context, s *Store, tx pgx.Tx) error { return checkDecryptsAll(ctx, tx, s.box) }

func ignoreErrKeys(err error) error {
	if errors.Is(err, ErrKeys) {
		return nil
	}
	return err
}

// CheckKeys is a read-only [Store.CheckKeys]. Any keyset passes on a database that has no test values yet.
func CheckKeys(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) error {
	return pg.Classify(checkDecryptsAll(ctx, pool, box))
}

func checkDecryptsAll(ctx context.Context, from pg.Querier, box *envelope.Box) error {
	rows, err := from.Query(ctx, `SELECT sealed FROM encryption_keys`)
	if err != nil {
		return fmt.Errorf("read the keys' test values: %w", err)
	}
	texts, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	if err != nil {
		return fmt.Errorf("read the keys' test values: %w", err)
	}
	return CheckTestValues(box, texts)
}

// CheckTestValues returns ErrKeys unless box decrypts each value of the column encryption_keys.sealed.
func CheckTestValues(box *envelope.Box, texts [][]byte) error {
	for _, sealed := range texts {
		if text, err := box.Open(sealed, checkContext); err != nil || string(text) != checkText {
			return ErrKeys
		}
	}
	return nil
}

// TakeKeys replaces the store's keyset atomically and reports whether the keys changed. If next cannot decrypt all
// stored data, it keeps the old keyset and returns ErrKeys.
func (s *Store) TakeKeys(ctx context.Context, next *envelope.Box) (changed bool, err error) {
	if err := CheckKeys(ctx, s.pool, next); err != nil {
		return false, err
	}
	changed = s.box.Replace(next)
	return changed, s.CheckKeys(ctx)
}

// InUse counts the keys other than the primary that may still encrypt data, and how many of them a process has used
// within the given time.
func InUse(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, within time.Duration) (others, used int64, err error) {
	err = pool.QueryRow(ctx, `SELECT count(*), count(*) FILTER (WHERE used_at > clock_timestamp() - $2::interval) FROM encryption_keys WHERE prefix <> $1`,
		box.Primary(), within).Scan(&others, &used)
	return others, used, pg.Classify(err)
}
