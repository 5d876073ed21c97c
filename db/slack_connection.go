package db

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/internal/slackstate"
)

// SlackStatus is [slackstate.Connection].
type SlackStatus = slackstate.Connection

// SlackConnection calls [slackstate.ReadConnection].
func SlackConnection(ctx context.Context, pool *pgxpool.Pool) (SlackStatus, error) {
	return slackstate.ReadConnection(ctx, pool)
}
