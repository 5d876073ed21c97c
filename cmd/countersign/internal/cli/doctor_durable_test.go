package cli

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/db/dbtest"
)

func TestDoctorFailsOnAReadOnlyDatabase(t *testing.T) {
	t.Parallel()
	u, err := url.Parse(dbtest.Database(t))
	require.NoError(t, err)
	query := u.Query()
	query.Set("default_transaction_read_only", "on")
	u.RawQuery = query.Encode()
	findings, r := newClinic(t).examine(t, "--only", "database", "--database-url", u.String())
	requireFound(t, findings, doctor.LevelFail, "the database is read-only", "point DATABASE_URL at the primary")
	require.Equal(t, exitFailed, r.code)
}
