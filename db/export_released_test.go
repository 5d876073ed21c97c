package db_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/migrations"
)

// releasedSchema is the schema version of commit 1215b06. That build wrote the files in testdata/1215b06: the rows of a
// database with finished, open, shredded and retained tickets, and its export of them.
const releasedSchema = 40

func releasedFile(t *testing.T, name string) []byte {
	t.Helper()
	packed, err := os.ReadFile("testdata/1215b06/" + name + ".gz") //nolint:gosec // our own file
	require.NoError(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	content, err := io.ReadAll(r)
	require.NoError(t, err)
	return content
}

func TestReleasedBundleVerifiesWithoutViews(t *testing.T) {
	t.Parallel()
	content := releasedFile(t, "bundle.tar")
	b, err := audit.ReadBundle(bytes.NewReader(content), int64(len(content)))
	require.NoError(t, err)
	r := verify(t, b)
	require.Empty(t, r.Findings)
	require.NotZero(t, r.Retained)
	require.False(t, r.ViewsChecked)
}

func TestE2EReleasedRowsVerifyWithViewsAfterMigrating(t *testing.T) {
	t.Parallel()
	url := dbtest.Empty(t)
	migrateTo(t, url, releasedSchema, 0, releasedSchema)
	var tables map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(releasedFile(t, "rows.json"), &tables))
	conn := superuser(t, url)
	exec(t, conn, `SET session_replication_role = replica`)
	for table, rows := range tables {
		exec(t, conn, `INSERT INTO `+table+` OVERRIDING SYSTEM VALUE SELECT * FROM json_populate_recordset(NULL::`+table+`, $1)`, string(rows))
	}
	migrateTo(t, url, migrations.Latest, releasedSchema, migrations.Latest)

	r := verify(t, exported(t, fixture{url: url}, reports.Selection{}))
	require.Empty(t, r.Findings)
	require.True(t, r.ViewsChecked)
	require.NotZero(t, r.Retained)
	require.Equal(t, r.Tickets-1, r.Contents, "one ticket is shredded")
	require.Equal(t, []map[string]any{{"slack_user": "U0CHEN", "slack_channel": "C0X", "slack_message": "1700000000.000100"}},
		rowsOf(t, conn, `SELECT slack_user, slack_channel, slack_message FROM audit.decisions WHERE person = 'chen'`))

	exec(t, conn, `UPDATE decisions SET person = 'eve' WHERE person = 'chen'`)
	requireFinding(t, verify(t, exported(t, fixture{url: url}, reports.Selection{})), `person is "eve"`, "an edited decision")
}
