package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/keys"
	"countersign/internal/envelope"
)

// Reencrypted is [keys.Reencrypted].
type Reencrypted = keys.Reencrypted

// These constants are documented in package [keys].
const (
	KeySettled  = keys.KeySettled
	KeyEvery    = keys.KeyEvery
	KeysChanged = keys.KeysChanged
)

// ErrKeys is [keys.ErrKeys].
var ErrKeys = keys.ErrKeys

// UseKeys calls [keys.UseKeys].
func UseKeys(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) error {
	return keys.UseKeys(ctx, pool, box)
}

// CheckKeys calls [keys.CheckKeys].
func CheckKeys(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) error {
	return keys.CheckKeys(ctx, pool, box)
}

// KeysInUse calls [keys.InUse].
func KeysInUse(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, within time.Duration) (others, used int64, err error) {
	return keys.InUse(ctx, pool, box, within)
}

// Reencrypt calls [keys.Reencrypt].
func Reencrypt(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, settled time.Duration, limit int) (out Reencrypted, err error) {
	return keys.Reencrypt(ctx, pool, box, settled, limit)
}

// StillUnder calls [keys.StillUnder].
func StillUnder(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box) (ticketKeys, older int64, err error) {
	return keys.StillUnder(ctx, pool, box)
}

// CheckTestValues calls [keys.CheckTestValues].
func CheckTestValues(box *envelope.Box, sealed [][]byte) error {
	return keys.CheckTestValues(box, sealed)
}
