package pgadmin_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"countersign/db/pgadmin"
)

func TestCleanAcceptsURLsAndSettings(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"":                          "",
		"postgres://db/x":           "postgres://db/x",
		"\ufeffpostgresql:///x\r\n": "postgresql:///x",
		"host = db dbname='a b'":    "host = db dbname='a b'",
	} {
		got, err := pgadmin.CleanURL(raw)
		require.NoError(t, err, raw)
		require.Equal(t, want, got)
	}
}

func TestCleanNamesTheMistakeWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"jdbc:postgresql://db/x?password=canary": "JDBC",
		`"postgres://db/canary?sslmode=require"`: "quotation mark",
		`'postgres://db/canary'`:                 "quotation mark",
		"postgresql+psycopg2://db/canary?a=b":    "not a Postgres URL",
		"db:5432/canary":                         "not a Postgres URL",
		"\n":                                     "not a Postgres URL",
	} {
		_, err := pgadmin.CleanURL(raw)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "canary")
	}
}

func TestCleanAcceptsPasswordsThatTheDriverReadsWhole(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		"postgres://gate:Xq7%40Zr9%2Fk@db/x", "postgres://gate:a?b:c#d&e=f@db:5432/x?sslmode=disable", "postgres://me%40corp:pw@[::1]:5432,db/x",
		"postgres://db/x?user=me@corp&password=a@b", "postgres://gate:pw@db/x?sslmode=verify-full&sslrootcert=/missing.pem", `host=db password='a b\'c'`,
	} {
		_, err := pgadmin.CleanURL(raw)
		require.NoError(t, err, raw)
	}
}

func TestCleanPrintsNoPartOfAPassword(t *testing.T) {
	t.Parallel()
	for _, password := range []string{
		"Xq7@canary", "canary/canary", "123/canary", "/canary", "a@b/canary", "a@b?canary=canary", "1/b?canary=canary", "a/b?user=canary", "canary%zz", "can ary%",
	} {
		_, err := pgadmin.CleanURL("postgres://gate:" + password + "@db/x")
		require.ErrorContains(t, err, "Percent-encode the password", password)
		require.NotContains(t, err.Error(), "canary")
	}
	for _, raw := range []string{
		"postgres://db/x?password=a&canary", "postgres://db:5432?password=a@canary", "host=db password=a canary", "host=db password = canary port=x",
	} {
		_, err := pgadmin.CleanURL(raw)
		require.ErrorContains(t, err, "the password", raw)
		require.NotContains(t, err.Error(), "canary")
	}
	_, err := pgconn.ParseConfig("host=db password = canary sslmode=verify-full sslrootcert=/missing.pem")
	require.Contains(t, pgadmin.ExplainError(err), "/missing.pem")
	require.NotContains(t, pgadmin.ExplainError(err), "canary")
}
