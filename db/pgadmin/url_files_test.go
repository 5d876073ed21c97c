package pgadmin_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"countersign/db/pgadmin"
)

func TestLocateGivesTheDriverTheFileInTheFolder(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "R&D + 100% ü")
	require.NoError(t, os.MkdirAll(dir+"/keys", 0o700))
	require.NoError(t, os.WriteFile(dir+"/keys/ca.pem", []byte("no certificate"), 0o600))
	for _, text := range []string{
		"postgres://a@one,two/db?sslrootcert=keys/ca.pem&sslmode=verify-full", "postgresql://db?sslmode=verify-ca&sslrootcert=.%2Fkeys%2Fca.pem",
		"sslrootcert=keys/ca.pem host=db sslmode=verify-full", "host=db sslmode=verify-full sslrootcert = 'keys/ca.pem'",
	} {
		located := pgadmin.LocateFiles(text, dir)
		require.Equal(t, []string{dir + "/keys/ca.pem"}, pgadmin.URLFiles(located))
		require.Equal(t, located, pgadmin.LocateFiles(located, dir))
		_, err := pgconn.ParseConfig(located)
		require.ErrorContains(t, err, "unable to add CA", "the driver has read the file")
	}
	for _, text := range []string{"", "Bearer token", "postgres://db?sslrootcert=system", "postgres://db?sslrootcert=other.pem", "postgres://db?sslrootcert=/keys/ca.pem"} {
		require.Equal(t, text, pgadmin.LocateFiles(text, dir))
	}
}
