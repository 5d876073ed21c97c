package slackstate

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// KeepRendering encrypts and stores what approvers are shown of a ticket, at most 16 MiB of JSON. It returns the lookup
// hash: the body's [approvals.Key.Commit] with the ticket's key. It is idempotent.
func (s *Store) KeepRendering(ctx context.Context, ticketID string, body []byte) (hash string, err error) {
	if hash, err = s.keepRendering(ctx, ticketID, body); err != nil {
		return "", pg.Classify(fmt.Errorf("store the rendering of ticket %s: %w", ticketID, err))
	}
	return hash, nil
}

func (s *Store) keepRendering(ctx context.Context, ticketID string, body []byte) (hash string, err error) {
	var kept encryption.KeptKey
	var shredded bool
	err = s.pool.QueryRow(ctx, `SELECT `+encryption.KeyOf+`, t.shredded_at IS NOT NULL FROM tickets t WHERE t.id = $1`, ticketID).Scan(&kept, &shredded)
	if err != nil {
		return "", err
	}
	if shredded {
		return "", encryption.ErrShredded
	}
	key, err := encryption.Unwrap(s.box, kept, ticketID)
	if err != nil {
		return "", err
	}
	hash = key.Commit(approvals.CommitRendering, body)
	sealed, err := encryption.Seal(s.box, body, key, ticketID, encryption.FieldRendering+"/"+hash, 0)
	if err != nil {
		return "", err
	}
	_, err = s.pool.Exec(ctx, `INSERT INTO slack_renderings (hash, ticket_id, body, sealed) VALUES ($1, $2, '', $3) ON CONFLICT DO NOTHING`,
		hash, ticketID, sealed)
	return hash, err
}

// Rendering reads a rendering by the hash that KeepRendering returned. It returns CodeNotFound if there is none, and
// ErrShredded if the ticket was shredded.
func (s *Store) Rendering(ctx context.Context, ticketID, hash string) (body []byte, err error) {
	var sealed []byte
	var kept encryption.KeptKey
	err = s.pool.QueryRow(ctx, `SELECT r.body, r.sealed, `+encryption.KeyOf+` FROM slack_renderings r JOIN tickets t ON t.id = r.ticket_id
		WHERE r.hash = $1 AND r.ticket_id = $2`, hash, ticketID).Scan(&body, &sealed, &kept)
	if err != nil || sealed == nil {
		return body, pg.Classify(err)
	}
	return encryption.Open(s.box, sealed, kept, ticketID, encryption.FieldRendering+"/"+hash, 0)
}
