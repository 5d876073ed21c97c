// Package identities reads passkeys and Slack links across all people. db.Store embeds a [Reader], which has no exported
// methods, so that these queries do not become part of the public API.
package identities

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Reader holds the connection for the functions of this package.
type Reader struct {
	pool     *pgxpool.Pool
	classify func(error) error
}

// New returns a Reader. classify turns the driver's errors into the store's.
func New(pool *pgxpool.Pool, classify func(error) error) *Reader {
	return &Reader{pool: pool, classify: classify}
}

// Store is anything that embeds a [Reader].
type Store interface{ identityReader() *Reader }

func (r *Reader) identityReader() *Reader { return r }

// each scans every row of a query into targets, and calls visit.
func (r *Reader) each(ctx context.Context, what, sql string, targets []any, visit func()) error {
	rows, _ := r.pool.Query(ctx, sql) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, targets, func() error {
		visit()
		return nil
	})
	if err != nil {
		return r.classify(fmt.Errorf("list %s: %w", what, err))
	}
	return nil
}

// RevokedPasskeys returns the credential IDs of the revoked passkeys that could once sign.
func RevokedPasskeys(ctx context.Context, s Store) (map[string]bool, error) {
	const sql = `SELECT credential_id FROM passkeys WHERE revoked_at IS NOT NULL AND confirmed_at IS NOT NULL`
	var id []byte
	revoked := make(map[string]bool)
	err := s.identityReader().each(ctx, "revoked passkeys", sql, []any{&id}, func() { revoked[string(id)] = true })
	return revoked, err
}

// EverLinked maps each Slack account that has had a confirmed link to the person of its latest one. The links have no
// seal once they end, so the result may only restrict an account.
func EverLinked(ctx context.Context, s Store) (map[string]string, error) {
	const sql = `SELECT slack_user, person FROM slack_links WHERE confirmed_at IS NOT NULL ORDER BY confirmed_at, id`
	var account, person string
	people := make(map[string]string)
	err := s.identityReader().each(ctx, "former Slack links", sql, []any{&account, &person}, func() { people[account] = person })
	return people, err
}

// Passkey describes a passkey to an operator.
type Passkey struct {
	ID, Person, Label string
	CreatedAt         time.Time
}

// ConfirmedPasskeys lists everyone's confirmed passkeys that are not revoked, by person.
func ConfirmedPasskeys(ctx context.Context, s Store) ([]Passkey, error) {
	const sql = `SELECT id, person, label, created_at FROM passkeys WHERE revoked_at IS NULL AND confirmed_at IS NOT NULL ORDER BY person, created_at`
	var k Passkey
	var keys []Passkey
	err := s.identityReader().each(ctx, "confirmed passkeys", sql, []any{&k.ID, &k.Person, &k.Label, &k.CreatedAt}, func() {
		k.CreatedAt = k.CreatedAt.UTC()
		keys = append(keys, k)
	})
	return keys, err
}
