package sessions

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// Session is a console login.
type Session struct {
	// ID is set by [Store.OpenSession].
	ID     string
	Person string
	// How is the login method: "login" for an identity provider, Slack or a personal key, or "dev" for the demo's user list.
	How string
	// Issuer, Subject and Email come from the identity provider. They are empty for "dev".
	Issuer, Subject, Email string
	// Claimed has the claim values that grant console roles.
	Claimed []string
	// Address and Browser describe the client.
	Address, Browser             string
	CreatedAt, SeenAt, ExpiresAt time.Time
}

const sessionColumns = `id, person, how, issuer, subject, email, claimed, address, browser, created_at, seen_at, expires_at`

// sessionRetention is how long an ended session stays in the table.
const sessionRetention = "7 days"

// OpenSession stores a session that expires after life, and records the login in the audit log. hash is the SHA-256 of
// the browser's token.
func (s *Store) OpenSession(ctx context.Context, ses Session, hash []byte, life time.Duration) (Session, error) {
	return s.openSession(ctx, newSessionID(), ses, hash, life, func(pgx.Tx) error { return nil })
}

func newSessionID() string {
	var b [16]byte
	rand.Read(b[:])
	return "ses_" + hex.EncodeToString(b[:])
}

// openSession runs first and stores the session, in one transaction.
func (s *Store) openSession(ctx context.Context, id string, ses Session, hash []byte, life time.Duration, first func(pgx.Tx) error) (Session, error) {
	ses.ID = id
	err := s.withEvent(ctx, ses.stream(), "session.opened", ses.actor(), ses.eventData(), func(tx pgx.Tx) (err error) {
		if err := first(tx); err != nil {
			return err
		}
		if _, err = tx.Exec(ctx, `DELETE FROM console_sessions WHERE person = $1 AND coalesce(ended_at, expires_at) < now() - $2::interval`, ses.Person, sessionRetention); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `INSERT INTO console_sessions (id, token_hash, person, how, issuer, subject, email, claimed, address, browser, expires_at)
			VALUES ($1, $2, $3, $4, $5, $6, $7, coalesce($8, '{}'::text[]), $9, $10, clock_timestamp() + $11) RETURNING `+sessionColumns,
			ses.ID, hash, ses.Person, ses.How, ses.Issuer, ses.Subject, ses.Email, ses.Claimed, ses.Address, ses.Browser, life)
		if err != nil {
			return err
		}
		ses, err = pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[Session])
		return err
	})
	return ses, err
}

func (ses Session) stream() string { return "person/" + ses.Person }

func (ses Session) actor() approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: ses.Person, Via: "console", Ref: ses.ID}
}

// eventData returns the audit event data of a session. It has neither the token nor its hash.
func (ses Session) eventData() map[string]any {
	return map[string]any{
		"session": ses.ID, "how": ses.How, "issuer": ses.Issuer, "subject": ses.Subject, "claimed": ses.Claimed, "address": ses.Address, "browser": ses.Browser,
	}
}

// SessionToken creates the token for a new session: 256 random bits, and a seal over the session's identity. Write
// access to the table is therefore not enough to log in as another person.
func (s *Store) SessionToken(ses Session) (string, error) {
	random := make([]byte, 32)
	rand.Read(random)
	seal, err := s.box.Seal(nil, ses.sealContext(random)...)
	if err != nil {
		return "", fmt.Errorf("create a session token: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(append(random, seal...)), nil
}

// TokenOf reports whether token was created for the identity in x.
func (s *Store) TokenOf(ses Session, token string) bool {
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(raw) < 32 {
		return false
	}
	_, err = s.box.Open(raw[32:], ses.sealContext(raw[:32])...)
	return err == nil
}

func (ses Session) sealContext(random []byte) []string {
	return append([]string{"console_sessions", string(random), ses.Person, ses.How, ses.Issuer, ses.Subject, ses.Email}, ses.Claimed...)
}

// SessionByToken returns the session with this token hash. It returns CodeNotFound if there is none, or if the session
// has ended, expired or been unused for idle.
func (s *Store) SessionByToken(ctx context.Context, hash []byte, idle time.Duration) (Session, error) {
	return pg.One(ctx, s.pool, "find session", pgx.RowToStructByPos[Session], `SELECT `+sessionColumns+` FROM console_sessions
		WHERE token_hash = $1 AND ended_at IS NULL AND expires_at > clock_timestamp() AND seen_at > clock_timestamp() - $2::interval`, hash, idle)
}

// TouchSession records that a session is in use. It writes at most once a minute.
func (s *Store) TouchSession(ctx context.Context, id string) error {
	_, err := s.pool.Exec(ctx, `UPDATE console_sessions SET seen_at = clock_timestamp()
		WHERE id = $1 AND ended_at IS NULL AND seen_at < clock_timestamp() - interval '1 minute'`, id)
	return pg.Classify(err)
}

// Sessions lists a person's active sessions, most recently used first.
func (s *Store) Sessions(ctx context.Context, person string, idle time.Duration) ([]Session, error) {
	return pg.All(ctx, s.pool, "list sessions", pgx.RowToStructByPos[Session], `SELECT `+sessionColumns+` FROM console_sessions
		WHERE person = $1 AND ended_at IS NULL AND expires_at > clock_timestamp() AND seen_at > clock_timestamp() - $2::interval
		ORDER BY seen_at DESC, id`, person, idle)
}

// EndSessions ends the person's session with this id, or all their sessions if id is "". It records the actor and the
// reason, and returns how many it ended. If there are none, it writes no event.
func (s *Store) EndSessions(ctx context.Context, person, id string, by approvals.Actor, why string) (n int, err error) {
	data := map[string]any{"why": why}
	err = s.withEvent(ctx, "person/"+person, "session.ended", by, data, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `UPDATE console_sessions SET ended_at = clock_timestamp(), ended_why = $3
			WHERE person = $1 AND ($2 = '' OR id = $2) AND ended_at IS NULL RETURNING id`, person, id, why)
		if err != nil {
			return err
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		data["sessions"], n = ids, len(ids)
		if err == nil && n == 0 {
			return errNoChange
		}
		return err
	})
	return n, err
}

// errNoChange tells withEvent that nothing was changed, so there is no event to write.
var errNoChange = errors.New("nothing was changed")

// withEvent runs do and adds an event to a stream, in one transaction.
func (s *Store) withEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any, do func(tx pgx.Tx) error) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			if err := do(tx); err != nil {
				return fmt.Errorf("%s: %w", typ, err)
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, stream, typ, actor, data)
		})
		if errors.Is(err, errNoChange) {
			return nil
		}
		return err
	}))
}
