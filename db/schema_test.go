package db_test

import (
	"context"
	"log/slog"
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/test/harness"
)

const schemaHeader = `-- Today's schema, for reading. make schema generates it from the migrations, so do not edit it.
-- It leaves out the partitions of the event tables, and the privileges, which are in testdata/privileges.txt.

`

// dumpNoise matches pg_dump's own comments and settings, which differ between its runs and versions.
var dumpNoise = regexp.MustCompile(`(?m)^(--\n(-- .*\n)+--|-- Dumped .*|SET .*;|SELECT pg_catalog.set_config.*|\\(un)?restrict .*)\n`)

// TestE2ESchemaFileIsCurrent uses one version of Postgres, because each prints views in its own way.
func TestE2ESchemaFileIsCurrent(t *testing.T) {
	programs := harness.PostgresPrograms(t, 15)
	t.Setenv("EMBEDDED_PG_BIN", programs)
	cluster, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Stop(context.WithoutCancel(t.Context()))) })
	url := cluster.URL().Reveal()
	_, _, err = pg.Migrate(t.Context(), url)
	require.NoError(t, err)

	var args []string // the partitions' names depend on the date
	err = dbtest.PoolOf(t, url).QueryRow(t.Context(), `SELECT ARRAY(SELECT '--exclude-table=' || relname FROM pg_class WHERE relispartition)`).Scan(&args)
	require.NoError(t, err)
	args = append(args, "--schema-only", "--no-owner", "--no-privileges", url)
	dump, err := osexec.CommandContext(t.Context(), filepath.Join(programs, "pg_dump"), args...).Output() //nolint:gosec // the test's own server
	require.NoError(t, err)
	text := regexp.MustCompile(`\n{3,}`).ReplaceAllString(dumpNoise.ReplaceAllString(string(dump), ""), "\n\n")
	text = schemaHeader + strings.TrimSpace(text) + "\n"

	if os.Getenv("UPDATE_REFERENCE") != "" {
		require.NoError(t, os.WriteFile("schema.sql", []byte(text), 0o600))
	}
	stored, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	require.Equal(t, text, string(stored), "db/schema.sql is stale; run make schema")
}
