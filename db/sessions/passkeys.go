package sessions

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// Passkey is a WebAuthn credential with which a person signs approvals. It is valid from its confirmation by another
// person until it is revoked.
type Passkey struct {
	ID, Person, Label string
	CredentialID      []byte
	// Credential is the public key and the relying party's other data, as JSON.
	Credential  json.RawMessage
	CreatedAt   time.Time
	ConfirmedAt time.Time
	ConfirmedBy string
	RevokedAt   time.Time
	seal        []byte
}

// sealContext returns the values that the seal authenticates. It has only the credential's public key, because the rest
// changes with use.
func (k Passkey) sealContext() []string {
	var credential struct {
		PublicKey []byte `json:"publicKey"`
	}
	_ = json.Unmarshal(k.Credential, &credential) // invalid JSON gives an empty key
	return []string{"passkeys", k.ID, k.Person, string(k.CredentialID), string(credential.PublicKey)}
}

// Check returns the fingerprint that two people compare before one confirms the other's passkey. Its 12 hex digits make
// it impractical to create another key that matches.
func (k Passkey) Check() string {
	sum := sha256.Sum256(append([]byte("countersign passkey/v1\x00"+k.Person+"\x00"), k.CredentialID...))
	text := hex.EncodeToString(sum[:6])
	return text[:4] + " " + text[4:8] + " " + text[8:]
}

const passkeyColumns = `id, person, label, credential_id, credential, created_at, confirmed_at, confirmed_by, revoked_at, seal` //nolint:gosec // names of columns

func scanPasskey(r pgx.CollectableRow) (Passkey, error) {
	var k Passkey
	var confirmed, revoked *time.Time
	err := r.Scan(&k.ID, &k.Person, &k.Label, &k.CredentialID, &k.Credential, &k.CreatedAt, &confirmed, &k.ConfirmedBy, &revoked, &k.seal)
	k.CreatedAt, k.ConfirmedAt, k.RevokedAt = k.CreatedAt.UTC(), pg.UTC(confirmed), pg.UTC(revoked)
	return k, err
}

// Passkeys lists a person's unrevoked passkeys. With person "", it lists all that await confirmation. A passkey with an
// invalid seal is returned as unconfirmed.
func (s *Store) Passkeys(ctx context.Context, person string) ([]Passkey, error) {
	out, err := pg.All(ctx, s.pool, "list passkeys", scanPasskey, `SELECT `+passkeyColumns+` FROM passkeys WHERE revoked_at IS NULL
		AND (person = $1 OR ($1 = '' AND confirmed_at IS NULL)) ORDER BY created_at, id LIMIT 200`, person)
	for i, k := range out {
		if !encryption.VerifyOwner(s.box, k.seal, k.sealContext()) {
			out[i].ConfirmedAt, out[i].ConfirmedBy = time.Time{}, ""
		}
	}
	return out, err
}

// AddPasskey stores an unconfirmed passkey, and records it with its public key in the audit log.
func (s *Store) AddPasskey(ctx context.Context, k Passkey, by approvals.Actor) (Passkey, error) {
	k.ID = "pky_" + pg.RandomID()
	data := map[string]any{"passkey": k.ID, "label": k.Label, "credential_id": k.CredentialID, "credential": k.Credential}
	err := s.withEvent(ctx, "person/"+k.Person, "passkey.registered", by, data, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO passkeys (id, person, label, credential_id, credential) VALUES ($1, $2, $3, $4, $5)`,
			k.ID, k.Person, k.Label, k.CredentialID, k.Credential)
		return err
	})
	return k, err
}

// ConfirmPasskey makes a passkey valid. It returns CodeNotFound if no passkey with this id awaits confirmation, or if
// it belongs to the confirmer.
func (s *Store) ConfirmPasskey(ctx context.Context, id string, by approvals.Actor) error {
	return s.updatePasskey(ctx, id, "passkey.confirmed", by, `UPDATE passkeys SET confirmed_at = clock_timestamp(), confirmed_by = $2
		WHERE id = $1 AND confirmed_at IS NULL AND revoked_at IS NULL AND person <> $2 RETURNING `+passkeyColumns)
}

// RevokePasskey revokes a passkey. The approvals that it signed stop counting for calls that are not sent yet. It
// returns CodeNotFound if there is no unrevoked passkey with this id.
func (s *Store) RevokePasskey(ctx context.Context, id string, by approvals.Actor) error {
	return s.updatePasskey(ctx, id, "passkey.revoked", by, `UPDATE passkeys SET revoked_at = clock_timestamp(), revoked_by = $2, seal = NULL
		WHERE id = $1 AND revoked_at IS NULL RETURNING `+passkeyColumns)
}

func (s *Store) updatePasskey(ctx context.Context, id, typ string, by approvals.Actor, sql string) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, sql, id, by.Name)
			if err != nil {
				return fmt.Errorf("%s: %w", typ, err)
			}
			k, err := pgx.CollectExactlyOneRow(rows, scanPasskey)
			if err == nil && k.RevokedAt.IsZero() {
				err = encryption.SealOwner(ctx, tx, s.box, "passkeys", id, k.sealContext())
			}
			if err != nil {
				return fmt.Errorf("%s: %w", typ, err)
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, "person/"+k.Person, typ, by, map[string]string{"passkey": id})
		})
	}))
}

// UsedPasskey stores the credential data that changes with use, such as the signature counter.
func (s *Store) UsedPasskey(ctx context.Context, id string, credential json.RawMessage) error {
	_, err := s.pool.Exec(ctx, `UPDATE passkeys SET credential = $2 WHERE id = $1`, id, credential)
	return pg.Classify(err)
}

// KeepCeremony stores the state that a session needs to verify the response to a WebAuthn challenge. It expires after
// life.
func (s *Store) KeepCeremony(ctx context.Context, session string, data json.RawMessage, life time.Duration) (id string, err error) {
	id = "cer_" + pg.RandomID()
	b := &pgx.Batch{}
	b.Queue(`DELETE FROM passkey_ceremonies WHERE session_id = $1 AND expires_at < clock_timestamp()`, session)
	b.Queue(`INSERT INTO passkey_ceremonies (id, session_id, data, expires_at) VALUES ($1, $2, $3, clock_timestamp() + $4)`, id, session, data, life)
	return id, pg.Classify(s.pool.SendBatch(ctx, b).Close())
}

// TakeCeremony returns and deletes a ceremony of the session. It returns CodeNotFound if the ceremony was used or has
// expired.
func (s *Store) TakeCeremony(ctx context.Context, session, id string) (data json.RawMessage, err error) {
	err = s.pool.QueryRow(ctx, `DELETE FROM passkey_ceremonies WHERE id = $1 AND session_id = $2 AND expires_at > clock_timestamp() RETURNING data`, id, session).Scan(&data)
	return data, pg.Classify(err)
}
