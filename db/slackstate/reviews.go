package slackstate

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// Review is the full, paged view of a call that an approver has open in Slack.
type Review struct {
	// Handle is the only value that its buttons and modal carry. [Store.OpenReview] sets it.
	Handle string
	// Card is the handle of the card that it was opened from.
	Card     string
	TicketID string
	// Stage is the ticket's stage when the review was opened.
	Stage int
	// Digest is the request digest that the review shows.
	Digest string
	// Person opened the review as SlackUser in SlackTeam. No other user may use it.
	Person, SlackTeam, SlackUser string
	// Pages is the page count, Page the current page and Seen the highest page shown. Pages start at 1.
	Pages, Page, Seen int
	// Rendered is the SHA-256 of all pages; see [Store.KeepRendering].
	Rendered string
}

const reviewColumns = `handle, card, ticket_id, stage, digest, person, slack_team, slack_user, pages, page, seen, rendered`

// OpenReview stores a review at its first page, and returns it with a new handle.
func (s *Store) OpenReview(ctx context.Context, r Review) (Review, error) {
	var b [16]byte
	rand.Read(b[:])
	return pg.One(ctx, s.pool, "open review", pgx.RowToStructByPos[Review], `INSERT INTO slack_reviews
		(handle, card, ticket_id, stage, digest, person, slack_team, slack_user, pages, rendered)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) RETURNING `+reviewColumns,
		"v_"+hex.EncodeToString(b[:]), r.Card, r.TicketID, r.Stage, r.Digest, r.Person, r.SlackTeam, r.SlackUser, r.Pages, r.Rendered)
}

// ReviewByHandle returns a review, or CodeNotFound for an unknown handle.
func (s *Store) ReviewByHandle(ctx context.Context, handle string) (Review, error) {
	return pg.One(ctx, s.pool, "read review", pgx.RowToStructByPos[Review], `SELECT `+reviewColumns+` FROM slack_reviews WHERE handle = $1`, handle)
}

// TurnPage moves a review to the next or previous page, and returns its current state. Pages cannot be skipped: nothing
// changes unless from is the current page and to is adjacent to it.
func (s *Store) TurnPage(ctx context.Context, handle string, from, to int) (Review, error) {
	_, err := s.pool.Exec(ctx, `UPDATE slack_reviews SET page = $3, seen = greatest(seen, $3)
		WHERE handle = $1 AND page = $2 AND abs($3 - $2) = 1 AND $3 BETWEEN 1 AND pages`, handle, from, to)
	if err != nil {
		return Review{}, pg.Classify(fmt.Errorf("turn page: %w", err))
	}
	return s.ReviewByHandle(ctx, handle)
}
