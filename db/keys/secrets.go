package keys

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/internal/envelope"
)

// Secret returns 32 random bytes that are created once per name and shared by all processes. They are stored
// unencrypted, so do not use them to grant access.
func (s *Store) Secret(ctx context.Context, name string) ([]byte, error) {
	fresh := make([]byte, 32)
	rand.Read(fresh)
	var value []byte
	err := s.pool.QueryRow(ctx, `WITH made AS (
			INSERT INTO instance_secrets (name, value) VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING value)
		SELECT value FROM made UNION ALL SELECT value FROM instance_secrets WHERE name = $1 LIMIT 1`, name, fresh).Scan(&value)
	if errors.Is(err, pgx.ErrNoRows) { // another process inserted it concurrently
		err = s.pool.QueryRow(ctx, `SELECT value FROM instance_secrets WHERE name = $1`, name).Scan(&value)
	}
	return value, pg.Classify(err)
}

// settingsKeyName is the context to which the encryption of [Store.SettingsKey] is bound.
const settingsKeyName = "config_fingerprint_key"

// SettingsKey returns the key for the fingerprints of secrets in versions of the configuration. All processes share it.
// The keyset encrypts it, so that a copy of the database is not enough to guess a weak password from its fingerprint.
func (s *Store) SettingsKey(ctx context.Context) (key []byte, err error) {
	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		key, err = sealSettingsKey(ctx, tx, s.box)
		return err
	})
	return key, pg.Classify(err)
}

// sealSettingsKey returns the key, and leaves it encrypted with the primary key of box. It makes a new one if there is none
// that box can decrypt, as after a rotation by an earlier release.
func sealSettingsKey(ctx context.Context, tx pgx.Tx, box *envelope.Box) ([]byte, error) {
	var stored []byte
	err := tx.QueryRow(ctx, `INSERT INTO config_fingerprint_key AS k (sealed) VALUES ('')
		ON CONFLICT (one) DO UPDATE SET sealed = k.sealed RETURNING sealed`).Scan(&stored) // locks the row
	if err != nil {
		return nil, err
	}
	key, err := box.Open(stored, settingsKeyName)
	if err != nil {
		key = make([]byte, 32)
		rand.Read(key)
	}
	sealed, err := box.Seal(key, settingsKeyName)
	if err != nil {
		return nil, err
	}
	_, err = tx.Exec(ctx, `UPDATE config_fingerprint_key SET sealed = $1`, sealed)
	return key, err
}
