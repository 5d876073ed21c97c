package reservations

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/call/unique"
	"countersign/internal/envelope"
)

// keyName is the context to which the encryption of the key is bound.
const keyName = "unique_key"

// Key makes the digests of unique values. Without it, a copy of the database confirms no guess of a value.
type Key []byte

// digest returns what is stored of a hash.
func (k Key) digest(hash [32]byte) []byte {
	mac := hmac.New(sha256.New, k)
	_, _ = mac.Write(hash[:]) // a hash never fails
	return mac.Sum(nil)
}

// QueueKey reads the key, and makes one if no digest was stored yet. The returned function decrypts it after the batch has
// run, or returns [unique.ErrKey]. No process caches the key, because a restored database may have another.
func QueueKey(queue Queue, box *envelope.Box) func() (Key, error) {
	fresh := make([]byte, sha256.Size)
	rand.Read(fresh)
	sealed, err := box.Seal(fresh, keyName)
	if err != nil {
		return func() (Key, error) { return nil, fmt.Errorf("%w: %w", unique.ErrKey, err) }
	}
	queue(`INSERT INTO unique_key (sealed) SELECT $1 WHERE NOT EXISTS (SELECT FROM unique_key) AND NOT EXISTS (SELECT FROM unique_values)
		ON CONFLICT DO NOTHING`, sealed)
	var stored []byte
	queue(`SELECT (SELECT sealed FROM unique_key)`).QueryRow(func(row pgx.Row) error { return row.Scan(&stored) })
	return func() (Key, error) {
		key, err := box.Open(stored, keyName)
		if err != nil {
			return nil, fmt.Errorf("%w; restore the keyset's older keys, or the table unique_key: %w", unique.ErrKey, err)
		}
		return key, nil
	}
}

// EnsureKey makes the key, unless there is one. A backup must have it from the start: with another key, a call that the
// restore has lost would get another [Derivation].
func EnsureKey(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) error {
	b := &pgx.Batch{}
	QueueKey(b.Queue, box)
	if err := pool.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("make the key of unique values: %w", err))
	}
	return nil
}

// Reseal encrypts the key with the primary key of box. It leaves one that box cannot decrypt, which an older keyset may.
func Reseal(ctx context.Context, tx pgx.Tx, box *envelope.Box) error {
	var stored []byte
	if err := tx.QueryRow(ctx, `SELECT (SELECT sealed FROM unique_key FOR UPDATE)`).Scan(&stored); err != nil {
		return err
	}
	key, err := box.Open(stored, keyName)
	if err != nil {
		return nil //nolint:nilerr // see above; there may also be no key yet
	}
	sealed, err := box.Seal(key, keyName)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE unique_key SET sealed = $1`, sealed)
	return err
}
