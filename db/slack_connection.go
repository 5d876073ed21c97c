package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/slackstate"
)

type (
	// SlackStatus is [slackstate.Connection].
	SlackStatus = slackstate.Connection
	// SlackReports is [slackstate.Reports].
	SlackReports = slackstate.Reports
	// SocketReport is [slackstate.SocketReport].
	SocketReport = slackstate.SocketReport
	// SlackCheck is [slackstate.Check].
	SlackCheck = slackstate.Check
)

// ReadSlackReports calls [slackstate.ReadReports].
func ReadSlackReports(ctx context.Context, pool *pgxpool.Pool) (SlackReports, error) {
	return slackstate.ReadReports(ctx, pool)
}

// BeginSlackCheck calls [slackstate.BeginCheck].
func BeginSlackCheck(ctx context.Context, pool *pgxpool.Pool, handle string, valid time.Duration) error {
	return slackstate.BeginCheck(ctx, pool, handle, valid)
}

// BeginFullSlackCheck calls [slackstate.BeginFullCheck].
func BeginFullSlackCheck(ctx context.Context, pool *pgxpool.Pool, handle string, valid time.Duration) error {
	return slackstate.BeginFullCheck(ctx, pool, handle, valid)
}

// SlackCheckers calls [slackstate.Checkers].
func SlackCheckers(ctx context.Context, pool *pgxpool.Pool) ([]string, error) {
	return slackstate.Checkers(ctx, pool)
}

// ReadSlackCheck calls [slackstate.ReadCheck].
func ReadSlackCheck(ctx context.Context, pool *pgxpool.Pool, handle string) (SlackCheck, error) {
	return slackstate.ReadCheck(ctx, pool, handle)
}

// SlackConnection calls [slackstate.ReadConnection].
func SlackConnection(ctx context.Context, pool *pgxpool.Pool) (SlackStatus, error) {
	return slackstate.ReadConnection(ctx, pool)
}
