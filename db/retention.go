package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/retention"
)

type (
	// Unshredded is [retention.Unshredded].
	Unshredded = retention.Unshredded
	// Tombstone is [retention.Tombstone].
	Tombstone = retention.Tombstone
)

// These constants are documented in package [retention].
const (
	ShredderRole = retention.ShredderRole
	KeysKept     = retention.KeysKept
)

// These values are documented in package [retention].
var (
	ErrMayNotRetain = retention.ErrMayNotRetain
	ErrRetaining    = retention.ErrRetaining
	ErrMayNotShred  = retention.ErrMayNotShred
)

// Retaining calls [retention.Retaining].
func Retaining(ctx context.Context, pool *pgxpool.Pool, f func(context.Context) error) error {
	return retention.Retaining(ctx, pool, f)
}

// Retain calls [retention.Retain].
func Retain(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, month time.Time, by approvals.Actor) (audit.Retained, bool, error) {
	return retention.Retain(ctx, pool, signer, month, by)
}

// WouldRetain calls [retention.WouldRetain].
func WouldRetain(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, month time.Time) (audit.Retained, bool, error) {
	return retention.WouldRetain(ctx, pool, signer, month)
}

// DeleteRetained calls [retention.DeleteRetained].
func DeleteRetained(ctx context.Context, pool *pgxpool.Pool, progress func(what string, n int64)) (total int64, err error) {
	return retention.DeleteRetained(ctx, pool, progress)
}
