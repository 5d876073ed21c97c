package sessions

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// This file reads passkeys and Slack links across all people.

// each scans every row of a query into targets, and calls visit.
func (s *Store) each(ctx context.Context, what, sql string, targets []any, visit func()) error {
	rows, _ := s.pool.Query(ctx, sql) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, targets, func() error {
		visit()
		return nil
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("list %s: %w", what, err))
	}
	return nil
}

// RevokedPasskeys returns the credential IDs of the revoked passkeys that could once sign.
func (s *Store) RevokedPasskeys(ctx context.Context) (map[string]bool, error) {
	const sql = `SELECT credential_id FROM passkeys WHERE revoked_at IS NOT NULL AND confirmed_at IS NOT NULL`
	var id []byte
	revoked := make(map[string]bool)
	err := s.each(ctx, "revoked passkeys", sql, []any{&id}, func() { revoked[string(id)] = true })
	return revoked, err
}

// ConfirmedLinks is [Store.EverLinked] with the time of each link. Only User, Person and CreatedAt are set.
func (s *Store) ConfirmedLinks(ctx context.Context) (map[string]SlackLink, error) {
	const sql = `SELECT slack_user, person, created_at FROM slack_links WHERE confirmed_at IS NOT NULL ORDER BY confirmed_at, id`
	var l SlackLink
	links := make(map[string]SlackLink)
	err := s.each(ctx, "former Slack links", sql, []any{&l.User, &l.Person, &l.CreatedAt}, func() { links[l.User] = l })
	return links, err
}

// PasskeyEntry describes a passkey to an operator.
type PasskeyEntry struct {
	ID, Person, Label string
	CreatedAt         time.Time
}

// ConfirmedPasskeys lists everyone's confirmed passkeys that are not revoked, by person.
func (s *Store) ConfirmedPasskeys(ctx context.Context) ([]PasskeyEntry, error) {
	const sql = `SELECT id, person, label, created_at FROM passkeys WHERE revoked_at IS NULL AND confirmed_at IS NOT NULL ORDER BY person, created_at`
	var k PasskeyEntry
	var keys []PasskeyEntry
	err := s.each(ctx, "confirmed passkeys", sql, []any{&k.ID, &k.Person, &k.Label, &k.CreatedAt}, func() {
		k.CreatedAt = k.CreatedAt.UTC()
		keys = append(keys, k)
	})
	return keys, err
}
