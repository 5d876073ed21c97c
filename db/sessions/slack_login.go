package sessions

import (
	"context"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// slackIssuer is the issuer of a session that was opened with a login link from Slack. The issuer of an identity
// provider is a URL, so the two cannot be confused.
const slackIssuer = "slack"

// FromSlack reports whether the session was opened with a login link from Slack. Its Subject is then the Slack user id.
func (ses Session) FromSlack() bool { return ses.Issuer == slackIssuer }

// loginContext returns the values that a login link's row is bound to. Login links share slack_link_offers with the
// links that link an account. The contexts differ, so neither kind can be used as the other.
func loginContext(user string, hash []byte) []string {
	return []string{"slack_login", user, string(hash)}
}

// OfferSlackLogin stores a one-time login link for a person's Slack account, replaces the account's earlier link, and
// records that in the audit log. hash is the SHA-256 of the link's token.
func (s *Store) OfferSlackLogin(ctx context.Context, a SlackAccount, person string, hash []byte, life time.Duration) error {
	sealed, err := s.box.Seal([]byte(person), loginContext(a.User, hash)...)
	if err != nil {
		return fmt.Errorf("create a login link: %w", err)
	}
	by := approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "slack", Ref: a.Team + "/" + a.User}
	data := map[string]string{"slack_user": a.User, "slack_team": a.Team}
	return s.withEvent(ctx, "person/"+person, "login.link_issued", by, data, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, upsertOffer+" WHERE slack_link_offers.token_hash <> excluded.token_hash",
			a.User, a.Team, "", base64.StdEncoding.EncodeToString(sealed), hash, life)
		if err == nil && tag.RowsAffected() == 0 {
			return errNoChange // a retry of a call that had committed
		}
		return err
	})
}

// OfferedSlackLogin returns the session that a login link would open, and leaves the link valid. It returns
// CodeNotFound if the link is unknown, used or expired.
func (s *Store) OfferedSlackLogin(ctx context.Context, hash []byte) (Session, error) {
	var user, sealed string
	err := s.pool.QueryRow(ctx, `SELECT slack_user, email FROM slack_link_offers WHERE token_hash = $1 AND expires_at > clock_timestamp()`, hash).
		Scan(&user, &sealed)
	if err != nil {
		return Session{}, pg.Classify(err)
	}
	raw, _ := base64.StdEncoding.DecodeString(sealed) // invalid base64 fails in Open
	person, err := s.box.Open(raw, loginContext(user, hash)...)
	if err != nil {
		return Session{}, pg.Classify(pgx.ErrNoRows)
	}
	return Session{Person: string(person), How: "login", Issuer: slackIssuer, Subject: user}, nil
}

// OpenSlackSession is [Store.OpenSession] for a session from [Store.OfferedSlackLogin]. It uses up the link with the
// hash link in the same transaction, and returns CodeNotFound if the link is no longer valid.
func (s *Store) OpenSlackSession(ctx context.Context, link []byte, ses Session, hash []byte, life time.Duration) (Session, error) {
	return s.openSession(ctx, newSessionID(), ses, hash, life, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, `DELETE FROM slack_link_offers WHERE token_hash = $1 AND slack_user = $2 AND expires_at > clock_timestamp()
			RETURNING slack_user`, link, ses.Subject).Scan(nil)
	})
}
