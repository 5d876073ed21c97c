package cli

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// TestE2EServiceKeepsRunningDuringAMigration does what an upgrade may do under processes of the release before:
// it adds, and takes nothing away. Statements that are prepared already must bear it.
func TestE2EServiceKeepsRunningDuringAMigration(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	hook, callbacks := recorder(t, http.StatusNoContent)
	database := dbtest.Database(t)
	s := serve(t, database, settings{upstream: up, origin: hook}.file(t))
	work := func() {
		for range 6 { // after five executions a plan may be kept
			id := s.submit(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42", "callback": map[string]any{"url": hook + "/hook"}})
			arrival(t, calls, "the upstream call")
			arrival(t, callbacks, "the callback")
			s.state(t, id, "succeeded")
			require.Equal(t, http.StatusOK, s.get(t, "/v1/tickets?page_size=5").status)
		}
	}
	work()
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	rows, err := conn.Query(t.Context(), `SELECT c.oid::regclass::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname = 'public' AND c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relname NOT LIKE 'river%' AND c.relname <> 'schema_migrations'`)
	require.NoError(t, err)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Greater(t, len(tables), 20)
	for _, table := range tables {
		_, err := conn.Exec(t.Context(), fmt.Sprintf(`ALTER TABLE %s ADD COLUMN of_the_next_release text NOT NULL DEFAULT 'x'`, table))
		require.NoError(t, err)
	}
	_, err = conn.Exec(t.Context(), `UPDATE schema_migrations SET version = version + 1`)
	require.NoError(t, err)
	work()
	require.Equal(t, http.StatusOK, s.get(t, "/readyz").status)
}
