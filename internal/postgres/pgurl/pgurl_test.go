package pgurl_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/postgres/pgurl"
)

func TestCleanAcceptsURLsAndSettings(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"":                          "",
		"postgres://db/x":           "postgres://db/x",
		"\ufeffpostgresql:///x\r\n": "postgresql:///x",
		"host = db dbname='a b'":    "host = db dbname='a b'",
	} {
		got, err := pgurl.Clean(raw)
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
		_, err := pgurl.Clean(raw)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "canary")
	}
}
