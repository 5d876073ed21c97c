package db

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/incidents"
	"countersign/internal/incident"
)

// Incidents is [incidents.Store.Incidents] without a Store.
func Incidents(ctx context.Context, pool *pgxpool.Pool) ([]incident.Incident, error) {
	return incidents.New(pool).Incidents(ctx)
}
