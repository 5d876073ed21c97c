package logkey

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/auditlog"
)

// Replacement describes a change of the log's key.
type Replacement struct {
	New *audit.Signer
	// Old has the key that signed the database's last checkpoint. After a restore, it may also have later keys whose
	// checkpoints are only in the checkpoint file.
	Old []audit.PublicKey
	// EventKeys are certified in addition to those that the old key has certified.
	EventKeys []audit.PublicKey
}

// Store records the replacement, and certifies the event keys with the new key. It returns those keys. pool has the
// signer's role. The caller must sign a checkpoint next, and can repeat Store until it has.
func (r Replacement) Store(ctx context.Context, pool *pgxpool.Pool) ([]audit.PublicKey, error) {
	log := auditlog.NewLog(pool, nil)
	public, err := audit.ParsePublicKey(r.New.Public())
	if err != nil {
		return nil, err
	}
	stored, err := log.Continuations(ctx)
	if err != nil {
		return nil, err
	}
	last, err := log.LastCheckpoint(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := audit.OpenAnyCheckpoint(last.Note, public); err == nil {
		return nil, errors.New("the configured checkpoint key already signs this log. Configure the new key first")
	}
	current, err := r.currentKey(last, stored)
	if err != nil {
		return nil, err
	}
	notes, err := r.sign(current, stored)
	if err != nil {
		return nil, err
	}
	if err := checkNotes(public.WithFormer(slices.Concat(stored, notes)), stored); err != nil {
		return nil, err
	}
	certified, err := log.Keys(ctx, current)
	if err != nil {
		return nil, err
	}
	var eventKeys []audit.PublicKey
	for _, key := range slices.Concat(certified, r.EventKeys) {
		if !slices.ContainsFunc(eventKeys, func(k audit.PublicKey) bool { return k.ID == key.ID }) {
			eventKeys = append(eventKeys, key)
		}
	}
	return eventKeys, r.insert(ctx, pool, len(stored)+1, notes, eventKeys)
}

// currentKey returns the old key that signed the database's last checkpoint, with its own former keys.
func (r Replacement) currentKey(last auditlog.StoredCheckpoint, stored []string) (audit.PublicKey, error) {
	for _, old := range r.Old {
		old = old.WithFormer(stored)
		if _, err := audit.OpenAnyCheckpoint(last.Note, old); err == nil || last.Size == 0 {
			return old, nil
		}
	}
	return audit.PublicKey{}, errors.New("--old-key has not signed the database's last checkpoint. Give the public key that auditors have used until now")
}

// sign returns the replacements that are not stored yet.
func (r Replacement) sign(current audit.PublicKey, stored []string) (notes []string, err error) {
	origin := current.Name()
	for _, text := range stored { // in the order of their generations
		if c, err := audit.OpenContinuation(text, current); err == nil {
			origin = c.Origin
		}
	}
	for _, old := range r.Old {
		signed, err := audit.SignReplacements(r.New, old.WithFormer(stored), origin)
		if err != nil {
			return nil, fmt.Errorf("%w. Generate it with countersign keys audit --name %s", err, old.Name())
		}
		for _, text := range signed {
			if !slices.Contains(stored, text) && !slices.Contains(notes, text) {
				notes = append(notes, text)
			}
		}
	}
	return notes, nil
}

// checkNotes refuses a replacement after which the signer would reject one of the log's notes.
func checkNotes(key audit.PublicKey, stored []string) error {
	for _, text := range stored {
		if _, err := audit.OpenContinuation(text, key); err != nil && !key.IsReplacement(text) {
			return errors.New("the log has a continuation or a replacement that none of these keys signed. Add that key with another --old-key")
		}
	}
	return nil
}

// insert adds the rows. Both tables are append-only, so the rows' keys include a number that grows with each replacement.
func (r Replacement) insert(ctx context.Context, pool *pgxpool.Pool, number int, notes []string, eventKeys []audit.PublicKey) error {
	if len(notes) == 0 { // an earlier attempt has committed
		return nil
	}
	b := &pgx.Batch{} // one transaction
	for i, text := range notes {
		b.Queue(`INSERT INTO audit_continuations (origin, note) VALUES ($1, $2)`, fmt.Sprintf("former key %d", number+i), text)
	}
	for _, key := range eventKeys {
		certificate, err := audit.Certify(r.New, key)
		if err != nil {
			return err
		}
		b.Queue(`INSERT INTO audit_keys (key_id, public, certificate) VALUES ($1, $2, $3)`, fmt.Sprintf("%s %d", key.ID, number), key.Text, certificate)
	}
	if err := pool.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("store the replacement: %w", err)
	}
	return nil
}
