package service

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db"
	"countersign/db/durable"
)

// vitals is the source of the database's metrics.
type vitals struct {
	*db.Store
	pool *pgxpool.Pool
}

// Failover reads whether a failover can lose commits.
func (v vitals) Failover(ctx context.Context) (durable.Failover, error) {
	return durable.ReadFailover(ctx, v.pool)
}
