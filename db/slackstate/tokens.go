package slackstate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// SlackTokens is an access token and a refresh token, encrypted with a key that the database does not hold.
type SlackTokens struct {
	Sealed []byte
	// Left is the access token's remaining lifetime at the time of the read or write, by the database's clock. It is
	// negative after expiry.
	Left time.Duration
}

// SlackTokens reads the current tokens of an app. It returns false if there are none yet.
func (s *Store) SlackTokens(ctx context.Context, app string) (SlackTokens, bool, error) {
	var t SlackTokens
	var seconds float64
	err := s.pool.QueryRow(ctx, `SELECT sealed, extract(epoch FROM expires_at - clock_timestamp())::float8 FROM slack_tokens WHERE app_id = $1`, app).
		Scan(&t.Sealed, &seconds)
	if errors.Is(err, pgx.ErrNoRows) {
		return SlackTokens{}, false, nil
	}
	if err != nil {
		return SlackTokens{}, false, pg.Classify(fmt.Errorf("read the tokens of an app: %w", err))
	}
	t.Left = time.Duration(seconds * float64(time.Second))
	return t, true, nil
}

// PutSlackTokens replaces the tokens if the stored ciphertext is still before, where nil means none. It returns false
// if other tokens are stored.
func (s *Store) PutSlackTokens(ctx context.Context, app string, t SlackTokens, before []byte) (bool, error) {
	const until = `clock_timestamp() + $3 * interval '1 microsecond'`
	query := `UPDATE slack_tokens SET sealed = $2, expires_at = ` + until + `, updated_at = clock_timestamp() WHERE app_id = $1 AND sealed = $4`
	args := []any{app, t.Sealed, t.Left.Microseconds(), before}
	if before == nil {
		query, args = `INSERT INTO slack_tokens (app_id, sealed, expires_at) VALUES ($1, $2, `+until+`) ON CONFLICT (app_id) DO NOTHING`, args[:3]
	}
	tag, err := s.pool.Exec(ctx, query, args...)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("store the tokens of an app: %w", err))
	}
	return tag.RowsAffected() == 1, nil
}
