package dbtest

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// Copy copies a database, like a restored backup, and returns the copy's URL. It ends all sessions of the original.
func Copy(tb testing.TB, databaseURL string) string {
	tb.Helper()
	u, err := url.Parse(databaseURL)
	require.NoError(tb, err)
	name := u.Path[1:]
	copied := name + "_copy"
	u.Path = "/postgres"
	conn, err := pgx.Connect(tb.Context(), u.String())
	require.NoError(tb, err)
	defer conn.Close(tb.Context())       //nolint:errcheck // a test's
	require.Eventually(tb, func() bool { // a client may reconnect in between
		_, _ = conn.Exec(tb.Context(), `SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = $1`, name)
		_, err = conn.Exec(tb.Context(), `CREATE DATABASE `+pgx.Identifier{copied}.Sanitize()+` TEMPLATE `+pgx.Identifier{name}.Sanitize())
		return err == nil
	}, time.Minute, 10*time.Millisecond, "copy the database")
	admin := u.String()
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if conn, err := pgx.Connect(ctx, admin); err == nil {
			_, _ = conn.Exec(ctx, `DROP DATABASE `+pgx.Identifier{copied}.Sanitize()+` WITH (FORCE)`)
			_ = conn.Close(ctx)
		}
	})
	u.Path = "/" + copied
	return u.String()
}
