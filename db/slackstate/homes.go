package slackstate

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// Home is an App Home tab that a user has opened.
type Home struct {
	SlackUser, SlackTeam string
	// Person is the user's configured name when they opened it, or "" for an unknown user.
	Person string
	// DirtyAt is when the tab last became outdated. Pass it to [Store.PublishedHome].
	DirtyAt time.Time
}

const (
	// homeActiveFor is how long a tab is kept current after it was last opened.
	homeActiveFor = 7 * 24 * time.Hour
	// homeMinInterval is the least time between two publications of a tab, unless it was opened in between.
	homeMinInterval = 10 * time.Second
	// homeLease is how long a publisher has a tab to itself.
	homeLease = 30 * time.Second
)

// OpenedHome records that a user opened their App Home tab, and makes it due now.
func (s *Store) OpenedHome(ctx context.Context, team, user, person string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO slack_homes (slack_user, slack_team, person, opened_at, dirty_at)
		VALUES ($2, $1, $3, clock_timestamp(), clock_timestamp())
		ON CONFLICT (slack_user) DO UPDATE SET slack_team = $1, person = $3, opened_at = clock_timestamp(), dirty_at = clock_timestamp()`,
		team, user, person)
	return pg.Classify(err)
}

func queueHomes(b *pgx.Batch, people []string) {
	b.Queue(`UPDATE slack_homes SET dirty_at = clock_timestamp()
		WHERE slack_user = ANY (ARRAY(SELECT slack_user FROM slack_homes
			WHERE person = ANY($1) AND opened_at > clock_timestamp() - $2::interval ORDER BY slack_user || '' FOR NO KEY UPDATE))`, people, homeActiveFor)
}

// DueHomes leases the tabs that need publishing, newly opened ones first. A lease lasts 30 seconds, or until
// [Store.PublishedHome]. A tab is due at most every ten seconds, unless it was opened again.
func (s *Store) DueHomes(ctx context.Context, limit int) ([]Home, error) {
	rows, err := s.pool.Query(ctx, `UPDATE slack_homes SET lease_until = clock_timestamp() + $3::interval
		WHERE slack_user = ANY (ARRAY(SELECT slack_user FROM slack_homes
			WHERE dirty_at IS NOT NULL AND (lease_until IS NULL OR lease_until < clock_timestamp())
			AND opened_at > clock_timestamp() - $2::interval
			AND (published_at IS NULL OR published_at < opened_at OR published_at <= clock_timestamp() - $4::interval)
			ORDER BY (published_at IS NULL OR published_at < opened_at) DESC, dirty_at LIMIT $1 FOR UPDATE SKIP LOCKED))
		RETURNING slack_user, slack_team, person, dirty_at`, limit, homeActiveFor, homeLease, homeMinInterval)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("lease due App Home tabs: %w", err))
	}
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (Home, error) {
		var h Home
		err := r.Scan(&h.SlackUser, &h.SlackTeam, &h.Person, &h.DirtyAt)
		h.DirtyAt = h.DirtyAt.UTC()
		return h, err
	})
	return out, pg.Classify(err)
}

// PublishedHome ends the lease of a published tab. The tab is current unless it became outdated after [Home.DirtyAt].
func (s *Store) PublishedHome(ctx context.Context, user string, dirtyAt time.Time) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_homes SET published_at = clock_timestamp(), lease_until = NULL,
		dirty_at = CASE WHEN dirty_at = $2 THEN NULL ELSE dirty_at END WHERE slack_user = $1`, user, dirtyAt)
	return pg.Classify(err)
}

// ForgetHome deletes a tab that cannot be published. It returns when the user opens it again.
func (s *Store) ForgetHome(ctx context.Context, user string) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM slack_homes WHERE slack_user = $1`, user)
	return pg.Classify(err)
}

// CardsFor lists the posted stage cards of some tickets, and one user's personal cards for them. The result is keyed by
// ticket, in stage order.
func (s *Store) CardsFor(ctx context.Context, tickets []string, user string) (map[string][]Card, error) {
	all, err := pg.All(ctx, s.pool, "list the cards of tickets", scanCard, `SELECT `+cardColumns+` FROM cards WHERE ticket_id = ANY($1)
		AND ((kind = 'card' AND ts <> '') OR (kind = 'personal' AND slack_user = $2)) ORDER BY ticket_id, stage, created_at`, tickets, user)
	if err != nil {
		return nil, err
	}
	out := make(map[string][]Card, len(tickets))
	for _, c := range all {
		out[c.TicketID] = append(out[c.TicketID], c)
	}
	return out, nil
}
