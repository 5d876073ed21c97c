package backup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEnvironDescribesTheAddressToLibpq(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string][]string{
		"postgres://gate:p%40ss@db.example:6432/shop?sslmode=prefer&pool_max_conns=3": {
			"PGHOST=db.example", "PGPORT=6432", "PGDATABASE=shop", "PGUSER=gate", "PGPASSWORD=p@ss", "PGSSLMODE=prefer",
		},
		"postgres://gate@one,two:5433/shop?target_session_attrs=read-write&sslmode=verify-full&options=-c%20a%3Db": {
			"PGHOST=one,two", "PGPORT=5432,5433", "PGTARGETSESSIONATTRS=read-write", "PGSSLMODE=verify-full", "PGOPTIONS=-c a=b",
		},
		"postgres://gate@db.example/shop":                      {"PGSSLMODE=verify-full", "PGSSLROOTCERT=" + systemRoots()},
		"host=/tmp,db.example user=gate":                       {"PGHOST=/tmp,db.example", "PGSSLMODE=verify-full"},
		"host=db user=gate password='a b' sslmode = 'require'": {"PGHOST=db", "PGDATABASE=gate", "PGPASSWORD=a b", "PGSSLMODE=require"},
	} {
		address, err := ParseAddress(raw)
		require.NoError(t, err)
		require.Subset(t, address.environ(), want, raw)
		require.NotContains(t, strings.Join(address.environ(), " "), "pool_max_conns")
	}
}

func TestScanCountsRowsAndFindsRoles(t *testing.T) {
	t.Parallel()
	script := "ALTER TABLE public.tickets OWNER TO countersign_owner;\n" +
		"COPY public.tickets (id) FROM stdin;\na\n" + strings.Repeat("b", 200_000) + "\nGRANT SELECT ON x TO a_row;\n\\.\n" +
		"COPY public.processes (id) FROM stdin;\n\\.\n" +
		"COPY public.schema_migrations (version, dirty) FROM stdin;\n50\tf\n\\.\n" +
		"GRANT SELECT ON TABLE audit.tickets TO \"Vera B\" WITH GRANT OPTION;\nGRANT USAGE ON SCHEMA public TO PUBLIC;\nGRANT ALL ON x TO pg_monitor;\n"
	got, err := scan(strings.NewReader(script))
	require.NoError(t, err)
	require.Equal(t, Contents{Schema: 50, Tickets: 3, roles: []string{"countersign_owner", `"Vera B"`}}, got)
	for name, bad := range map[string]string{
		"empty": "", "dirty": strings.Replace(script, "50\tf", "50\tt", 1), "no owners": strings.Replace(script, "countersign_owner", "x", 1),
	} {
		_, err := scan(strings.NewReader(bad))
		require.Error(t, err, name)
	}
}
