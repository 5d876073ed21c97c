package sessions

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// SlackAccount is an account as Slack describes it.
type SlackAccount struct {
	User, Team, Name string
	// Email is the address that Slack has verified, or empty.
	Email string
}

// Vouches reports whether email is the account's verified address.
func (a SlackAccount) Vouches(email string) bool {
	return a.Email != "" && approvals.Address(a.Email) == approvals.Address(email)
}

// SlackLink links a Slack account to a person. It is valid from its confirmation until it ends.
type SlackLink struct {
	ID, User, Team, Name, Person string
	CreatedAt, ConfirmedAt       time.Time
	// ConfirmedBy is the confirming operator, or empty if Slack's verified address was enough.
	ConfirmedBy string
	EndedAt     time.Time
	EndedBy     string
	seal        []byte
}

// sealContext returns the values that the seal authenticates.
func (l SlackLink) sealContext() []string {
	return []string{"slack_links", l.ID, l.User, l.Team, l.Person}
}

// Counts reports whether the link is confirmed and has not ended.
func (l SlackLink) Counts() bool { return !l.ConfirmedAt.IsZero() && l.EndedAt.IsZero() }

func (l SlackLink) stream() string { return "person/" + l.Person }

func (l SlackLink) eventData() map[string]string {
	return map[string]string{"link": l.ID, "slack_user": l.User, "slack_team": l.Team, "confirmed_by": l.ConfirmedBy}
}

// upsertOffer stores an account's one-time link in place of its earlier one.
const upsertOffer = `INSERT INTO slack_link_offers (slack_user, slack_team, name, email, token_hash, expires_at)
	VALUES ($1, $2, $3, $4, $5, clock_timestamp() + $6) ON CONFLICT (slack_user) DO UPDATE SET
	slack_team = excluded.slack_team, name = excluded.name, email = excluded.email, token_hash = excluded.token_hash, expires_at = excluded.expires_at`

// OfferSlackLink stores a one-time link for an account, and replaces any earlier one. hash is the SHA-256 of its token.
// The email address is encrypted and bound to the account and token, so a database writer cannot trick a person into
// linking another account.
func (s *Store) OfferSlackLink(ctx context.Context, a SlackAccount, hash []byte, life time.Duration) error {
	email, err := s.box.Seal([]byte(a.Email), a.sealContext(hash)...)
	if err != nil {
		return fmt.Errorf("offer a one-time link: %w", err)
	}
	_, err = s.pool.Exec(ctx, upsertOffer, a.User, a.Team, a.Name, base64.StdEncoding.EncodeToString(email), hash, life)
	return pg.Classify(err)
}

func (a SlackAccount) sealContext(hash []byte) []string {
	return []string{"slack_link_offers", a.User, a.Team, a.Name, string(hash)}
}

const offerColumns = `slack_user, slack_team, name, email`

// scanOffer reads the account of a one-time link. It treats a forged or modified row as missing.
func (s *Store) scanOffer(r pgx.Row, hash []byte) (a SlackAccount, err error) {
	var sealed string
	if err := r.Scan(&a.User, &a.Team, &a.Name, &sealed); err != nil {
		return a, err
	}
	raw, _ := base64.StdEncoding.DecodeString(sealed) // invalid base64 fails in Open
	email, err := s.box.Open(raw, a.sealContext(hash)...)
	if err != nil {
		s.log.Warn("cannot decrypt a one-time link, so it is rejected; check for a missing encryption key or a modified slack_link_offers row", slog.String("slack_user", a.User))
		return SlackAccount{}, pgx.ErrNoRows
	}
	a.Email = string(email)
	return a, nil
}

// OfferedSlackLink returns the account that requested a one-time link. It returns CodeNotFound if the link is unknown,
// used or expired.
func (s *Store) OfferedSlackLink(ctx context.Context, hash []byte) (SlackAccount, error) {
	a, err := s.scanOffer(s.pool.QueryRow(ctx, `SELECT `+offerColumns+` FROM slack_link_offers WHERE token_hash = $1 AND expires_at > clock_timestamp()`, hash), hash)
	return a, pg.Classify(err)
}

// LinkSlack consumes a one-time link and links its account to a person. The link is valid at once if the account's
// verified address is email. Otherwise an operator must confirm it.
//
// Errors: CodeNotFound if the one-time link is no longer valid; CodeConflict if the person or the account is already
// linked.
func (s *Store) LinkSlack(ctx context.Context, hash []byte, person, email string, by approvals.Actor) (l SlackLink, err error) {
	err = pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
			a, err := s.scanOffer(tx.QueryRow(ctx, `DELETE FROM slack_link_offers WHERE token_hash = $1 AND expires_at > clock_timestamp()
				RETURNING `+offerColumns, hash), hash)
			if err != nil {
				return fmt.Errorf("use a one-time link: %w", err)
			}
			vouched := a.Vouches(email)
			rows, err := tx.Query(ctx, `INSERT INTO slack_links (id, slack_user, slack_team, name, person, confirmed_at)
				VALUES ($1, $2, $3, $4, $5, CASE WHEN $6 THEN clock_timestamp() END) ON CONFLICT DO NOTHING RETURNING `+slackLinkColumns,
				"lnk_"+pg.RandomID(), a.User, a.Team, a.Name, person, vouched)
			if err != nil {
				return fmt.Errorf("link a Slack account: %w", err)
			}
			links, err := pgx.CollectRows(rows, scanSlackLink)
			switch {
			case err != nil:
				return fmt.Errorf("link a Slack account: %w", err)
			case len(links) == 0:
				return &approvals.Error{Code: approvals.CodeConflict, Message: "you or this Slack account are already linked; ask an operator to remove that link"}
			}
			l = links[0]
			if vouched {
				if err := encryption.SealOwner(ctx, tx, s.box, "slack_links", l.ID, l.sealContext()); err != nil {
					return err
				}
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, l.stream(), map[bool]string{true: "slack.linked", false: "slack.link_claimed"}[vouched], by, l.eventData())
		})
	}))
	return l, err
}

// ConfirmSlackLink makes a link valid. It returns CodeNotFound if no link with this id awaits confirmation, or if it
// belongs to the confirmer.
func (s *Store) ConfirmSlackLink(ctx context.Context, id string, by approvals.Actor) error {
	return s.updateSlackLink(ctx, id, "slack.linked", by, `UPDATE slack_links SET confirmed_at = clock_timestamp(), confirmed_by = $2
		WHERE id = $1 AND confirmed_at IS NULL AND ended_at IS NULL AND person <> $2 RETURNING `+slackLinkColumns)
}

// EndSlackLink ends a link. If a person ends their own confirmed link, it still blocks a new one, so that access to
// their browser is not enough to link a different account. If another person ends it, the person and the account can be
// linked again. It returns CodeNotFound if there is nothing to end.
func (s *Store) EndSlackLink(ctx context.Context, id string, by approvals.Actor) error {
	return s.updateSlackLink(ctx, id, "slack.unlinked", by, `UPDATE slack_links SET ended_at = coalesce(ended_at, clock_timestamp()), ended_by = $2, seal = NULL,
		free = person <> $2 OR confirmed_at IS NULL WHERE id = $1 AND NOT free AND (ended_at IS NULL OR person <> $2) RETURNING `+slackLinkColumns)
}

func (s *Store) updateSlackLink(ctx context.Context, id, typ string, by approvals.Actor, sql string) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, sql, id, by.Name)
			if err != nil {
				return fmt.Errorf("%s: %w", typ, err)
			}
			l, err := pgx.CollectExactlyOneRow(rows, scanSlackLink)
			if err != nil {
				return fmt.Errorf("%s: %w", typ, err)
			}
			if l.Counts() {
				if err := encryption.SealOwner(ctx, tx, s.box, "slack_links", l.ID, l.sealContext()); err != nil {
					return err
				}
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, l.stream(), typ, by, l.eventData())
		})
	}))
}

const slackLinkColumns = `id, slack_user, slack_team, name, person, created_at, confirmed_at, confirmed_by, ended_at, ended_by, seal`

func scanSlackLink(r pgx.CollectableRow) (SlackLink, error) {
	var l SlackLink
	var confirmed, ended *time.Time
	err := r.Scan(&l.ID, &l.User, &l.Team, &l.Name, &l.Person, &l.CreatedAt, &confirmed, &l.ConfirmedBy, &ended, &l.EndedBy, &l.seal)
	l.CreatedAt, l.ConfirmedAt, l.EndedAt = l.CreatedAt.UTC(), pg.UTC(confirmed), pg.UTC(ended)
	return l, err
}

// SlackLinks lists the links that block a new one, unconfirmed ones first. A link with an invalid seal is returned as
// unconfirmed.
func (s *Store) SlackLinks(ctx context.Context) ([]SlackLink, error) {
	out, err := pg.All(ctx, s.pool, "list linked Slack accounts", scanSlackLink, `SELECT `+slackLinkColumns+` FROM slack_links WHERE NOT free ORDER BY confirmed_at IS NOT NULL, person`)
	for i, l := range out {
		if !encryption.VerifyOwner(s.box, l.seal, l.sealContext()) {
			out[i].ConfirmedAt, out[i].ConfirmedBy = time.Time{}, ""
		}
	}
	return out, err
}
