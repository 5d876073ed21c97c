package keys

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/accounts"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/db/sessions"
	"countersign/internal/envelope"
)

// KeySettled is how long a key must be unused before its data is re-encrypted. Processes report their primary key every
// [KeyEvery], so by then all of them have the new keyset.
const (
	KeySettled = 2 * time.Minute
	KeyEvery   = 30 * time.Second
)

// Reencrypted is the progress of re-encryption after a key rotation.
type Reencrypted struct {
	// Keys counts the ticket keys that this step re-encrypted, and Total those of all steps so far.
	Keys, Total int64
	// Over reports whether re-encryption is complete.
	Over bool
	// Older counts the results and callbacks that predate ticket keys. They stay encrypted with older keys, which must
	// remain in the keyset. It is set only when Over is.
	Older int64
}

// ReencryptionDue reports whether data waits for re-encryption, and no process has used a key other than the primary
// within settled.
func (s *Store) ReencryptionDue(ctx context.Context, settled time.Duration) (due bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT coalesce(bool_or(NOT kept) AND max(used_at) < clock_timestamp() - $2::interval, false) FROM encryption_keys WHERE prefix <> $1`,
		s.box.Primary(), settled).Scan(&due)
	return due, pg.Classify(err)
}

// Reencrypt is [Reencrypt] with the store's keyset.
func (s *Store) Reencrypt(ctx context.Context, settled time.Duration, limit int) (Reencrypted, error) {
	return Reencrypt(ctx, s.pool, s.box, settled, limit)
}

// Reencrypt re-encrypts up to limit ticket keys with the primary key. The tickets' data and events do not change. Each
// call is one transaction that continues where the last one ended, in any process, and only one runs at a time. The
// last call deletes the records of older keys that were not used within settled.
func Reencrypt(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, settled time.Duration, limit int) (out Reencrypted, err error) {
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		out = Reencrypted{}
		var reached string
		if err := tx.QueryRow(ctx, `SELECT reached, rewrapped FROM encryption_keys WHERE prefix = $1 FOR UPDATE`, box.Primary()).Scan(&reached, &out.Total); err != nil {
			return fmt.Errorf("no process uses the primary key of this keyset yet: %w", err)
		}
		done, last, err := rewrap(ctx, tx, box, reached, limit)
		if err != nil {
			return err
		}
		if out.Keys = int64(done); done == 0 && reached == "" {
			return finishRotation(ctx, tx, box, settled, &out)
		}
		// After the last ticket it starts over, because a submit in progress may have used an older key.
		out.Total += out.Keys
		_, err = tx.Exec(ctx, `UPDATE encryption_keys SET reached = $2, rewrapped = $3 WHERE prefix = $1`, box.Primary(), last, out.Total)
		return err
	})
	return out, pg.Classify(err)
}

// rewrap re-encrypts up to limit ticket keys whose ticket id is above after, in order.
func rewrap(ctx context.Context, tx pgx.Tx, box *envelope.Box, after string, limit int) (done int, last string, err error) {
	rows, err := tx.Query(ctx, `SELECT ticket_id, key FROM ticket_keys WHERE ticket_id > $1 AND substring(key FOR 5) <> $2
		ORDER BY ticket_id LIMIT $3 FOR UPDATE`, after, box.Primary(), limit)
	if err != nil {
		return 0, "", fmt.Errorf("read keys: %w", err)
	}
	var ids []string
	var keys [][]byte
	var id string
	var wrapped []byte
	_, err = pgx.ForEachRow(rows, []any{&id, &wrapped}, func() error {
		key, err := box.Open(wrapped, id, encryption.FieldKey)
		if err != nil {
			return fmt.Errorf("decrypt the key of ticket %s: %w", id, err)
		}
		again, err := box.Seal(key, id, encryption.FieldKey)
		ids, keys = append(ids, id), append(keys, again)
		return err
	})
	if err != nil || len(ids) == 0 {
		return 0, "", err
	}
	_, err = tx.Exec(ctx, `UPDATE ticket_keys k SET key = u.key FROM unnest($1::text[], $2::bytea[]) AS u(id, key) WHERE k.ticket_id = u.id`, ids, keys)
	return len(ids), ids[len(ids)-1], err
}

// finishRotation deletes the records of the older keys, or marks them as kept if data still needs them.
func finishRotation(ctx context.Context, tx pgx.Tx, box *envelope.Box, settled time.Duration, out *Reencrypted) error {
	out.Over = true
	if err := sessions.Reseal(ctx, tx, box); err != nil {
		return fmt.Errorf("reseal passkeys and Slack links: %w", err)
	}
	if err := accounts.Reseal(ctx, tx, box); err != nil {
		return fmt.Errorf("encrypt the register of accounts again: %w", err)
	}
	if err := reservations.Reseal(ctx, tx, box); err != nil {
		return fmt.Errorf("encrypt the key of unique values again: %w", err)
	}
	if _, err := sealSettingsKey(ctx, tx, box); err != nil {
		return fmt.Errorf("encrypt the key of the configuration's fingerprints again: %w", err)
	}
	if err := tx.QueryRow(ctx, `SELECT `+legacyCountSQL, box.Primary()).Scan(&out.Older); err != nil {
		return fmt.Errorf("count the data encrypted with older keys: %w", err)
	}
	query := `DELETE FROM encryption_keys WHERE prefix <> $1 AND used_at < clock_timestamp() - $2::interval`
	if out.Older > 0 {
		query = `UPDATE encryption_keys SET kept = true WHERE prefix <> $1 AND used_at < clock_timestamp() - $2::interval`
	}
	_, err := tx.Exec(ctx, query, box.Primary(), settled)
	return err
}

// legacyCountSQL counts the values that are encrypted directly with a keyset key other than $1.
const legacyCountSQL = `(SELECT count(*) FROM results WHERE get_byte(sealed, 0) = 1 AND substring(sealed FOR 5) <> $1) +
	(SELECT count(*) FROM deliveries WHERE get_byte(sealed, 0) = 1 AND substring(sealed FOR 5) <> $1) +
	(SELECT count(*) FROM callback_bodies WHERE get_byte(sealed, 0) = 1 AND substring(sealed FOR 5) <> $1) +
	(SELECT count(*) FROM delivery_attempts WHERE get_byte(snippet, 0) = 1 AND substring(snippet FOR 5) <> $1)`

// StillUnder counts what is encrypted with a key other than the primary. keys counts ticket keys and the key of unique
// values. older counts the results and callbacks that predate ticket keys, which are never re-encrypted.
func StillUnder(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) (keys, older int64, err error) {
	err = pool.QueryRow(ctx, `SELECT (SELECT count(*) FROM ticket_keys WHERE substring(key FOR 5) <> $1)
		+ (SELECT count(*) FROM unique_key WHERE substring(sealed FOR 5) <> $1), `+legacyCountSQL, box.Primary()).Scan(&keys, &older)
	return keys, older, pg.Classify(err)
}
