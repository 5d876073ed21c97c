package sessions

import (
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// A login link for a personal key has no row. Its token is the sealed session that it opens, including the session's id.
// The id is a primary key, and a session's row outlives the link by days, so the link works once.

// keyIssuer is the issuer of a session that was opened with a personal key. See slackIssuer.
const keyIssuer = "key"

// maxKeyLogin bounds a token, in bytes.
const maxKeyLogin = 2048

// FromKey reports whether the session was opened with a personal key. Its Subject is then the key's SHA-256 in hex.
func (ses Session) FromKey() bool { return ses.Issuer == keyIssuer }

// OfferKeyLogin returns the token of a login link for the holder of a personal key, and records that in the audit log.
func (s *Store) OfferKeyLogin(ctx context.Context, by approvals.Actor, keyHash string, life time.Duration) (token string, expires time.Time, err error) {
	id := newSessionID()
	data := map[string]string{"session": id, "key_sha256": keyHash}
	err = s.withEvent(ctx, "person/"+by.Name, "login.link_issued", by, data, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, `SELECT date_trunc('second', clock_timestamp() + $1)`, life).Scan(&expires)
	})
	if err != nil {
		return "", expires, err
	}
	sealed, err := s.box.Seal(fmt.Appendf(nil, "%s %d %s %s", id, expires.Unix(), keyHash, by.Name), "key_login")
	return base64.RawURLEncoding.EncodeToString(sealed), expires, err
}

// OfferedKeyLogin returns the session that a link's token would open, and leaves the link valid. It returns CodeNotFound
// if the link is forged, used or expired.
func (s *Store) OfferedKeyLogin(ctx context.Context, token string) (Session, error) {
	sealed, _ := base64.RawURLEncoding.DecodeString(token[:min(len(token), maxKeyLogin)]) // invalid base64 fails in Open
	plain, err := s.box.Open(sealed, "key_login")
	fields := strings.SplitN(string(plain), " ", 4)
	if err != nil || len(fields) != 4 {
		return Session{}, pg.Classify(pgx.ErrNoRows)
	}
	expires, _ := strconv.ParseInt(fields[1], 10, 64) // zero has expired
	ses := Session{Person: fields[3], How: "login", Issuer: keyIssuer, Subject: fields[2]}
	err = s.pool.QueryRow(ctx, `SELECT $1::text WHERE clock_timestamp() < $2 AND NOT EXISTS (SELECT FROM console_sessions WHERE id = $1)`,
		fields[0], time.Unix(expires, 0)).Scan(&ses.ID)
	return ses, pg.Classify(err)
}

// OpenKeySession is [Store.OpenSession] for a session from [Store.OfferedKeyLogin]. It uses up the link, and fails if
// that has happened before.
func (s *Store) OpenKeySession(ctx context.Context, ses Session, hash []byte, life time.Duration) (Session, error) {
	return s.openSession(ctx, ses.ID, ses, hash, life, func(pgx.Tx) error { return nil })
}
