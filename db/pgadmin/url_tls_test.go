package pgadmin_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/pgadmin"
)

// attempts describes how the driver would connect.
func attempts(t *testing.T, text string) string {
	t.Helper()
	config, err := pgadmin.ParseURL(text)
	require.NoError(t, err)
	var out []string
	for _, a := range pgadmin.Attempts(&config.Config) {
		switch {
		case a.TLSConfig == nil:
			out = append(out, "plain")
		case a.TLSConfig.InsecureSkipVerify:
			out = append(out, "unverified")
		default:
			out = append(out, a.TLSConfig.ServerName)
		}
	}
	return strings.Join(out, " ")
}

func TestAnotherHostIsVerifiedUnlessTheModeIsSet(t *testing.T) {
	const prefer = "unverified plain"
	services := filepath.Join(t.TempDir(), "services")
	require.NoError(t, os.WriteFile(services, []byte("[set]\nhost=db\nsslmode=prefer\n[unset]\nhost=db\n"), 0o600))
	t.Setenv("PGSERVICEFILE", services)
	t.Setenv("PGSSLMODE", "")
	t.Setenv("PGHOST", "from-env")
	for text, want := range map[string]string{
		"postgres://db/x":                          "db",
		"postgres:///x":                            "from-env",
		"postgres://10.0.0.1,[fd00::1]/x":          "10.0.0.1 fd00::1",
		"postgres://localhost,db/x":                prefer + " db",
		"postgres://localhost/x?host=db":           "db",
		"postgres://localhost.example/x":           "localhost.example",
		"postgres://db/x?sslmode=":                 "db",
		"postgres://db/x?sslnegotiation=direct":    "db",
		"postgres://a:b?sslmode=disable@db/x":      "db",
		"host=db password='a sslmode=disable'":     "db",
		`host=db password=a\ sslmode=disable`:      "db",
		"host=/tmp,db":                             "plain db",
		"service=unset":                            "db",
		"service=set":                              prefer,
		"postgres://127.0.0.2/x":                   prefer,
		"postgres://[::1]/x":                       prefer,
		" postgres://db/x?sslmode=prefer\n":        prefer,
		"postgres://db/x?ssl=true":                 "unverified",
		"host=db sslmode = 'disable'":              "plain",
		"postgres://db/x?user=a&sslmode=%64isable": "plain",
	} {
		require.Equal(t, want, attempts(t, text), text)
	}
	t.Setenv("PGSSLMODE", "prefer")
	require.Equal(t, prefer, attempts(t, "postgres://db/x"))
}
