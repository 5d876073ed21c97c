package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// PoolConfig is [pg.PoolConfig].
type PoolConfig = pg.PoolConfig

// These constants are documented in package [pg].
const (
	OwnerRole      = pg.OwnerRole
	AppRole        = pg.AppRole
	IntegratorRole = pg.IntegratorRole
	SignerRole     = pg.SignerRole
)

// ErrUnavailable is [pg.ErrUnavailable].
var ErrUnavailable = pg.ErrUnavailable

// Migrate calls [pg.Migrate].
func Migrate(ctx context.Context, url string) (from, to int, err error) {
	return pg.Migrate(ctx, url)
}

// MigrateTo calls [pg.MigrateTo].
func MigrateTo(ctx context.Context, url string, version int) (from, to int, err error) {
	return pg.MigrateTo(ctx, url, version)
}

// ServiceLogin calls [pg.ServiceLogin].
func ServiceLogin(ctx context.Context, raw string) (string, error) {
	return pg.ServiceLogin(ctx, raw)
}

// Open calls [pg.Open].
func Open(ctx context.Context, c PoolConfig) (*pgxpool.Pool, error) {
	return pg.Open(ctx, c)
}

// Behind calls [pg.Behind].
func Behind(ctx context.Context, primary, standby *pgxpool.Pool) (time.Duration, error) {
	return pg.Behind(ctx, primary, standby)
}
