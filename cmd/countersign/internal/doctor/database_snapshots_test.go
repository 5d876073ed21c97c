package doctor

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestForgottenTransactionOfAnAuditorIsNamed(t *testing.T) {
	t.Parallel()
	where := dbtest.Fresh(t)
	var pool *pgxpool.Pool
	connect := func(where, sql string) *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), where)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(t.Context()) })
		_, err = conn.Exec(t.Context(), sql)
		require.NoError(t, err)
		return conn
	}
	report := func() string {
		var out strings.Builder
		(&doctor{reporter: reporter{out: &out, json: true}}).checkSnapshots(t.Context(), pool)
		return out.String()
	}
	login := func(role string) string {
		name := "login_" + strings.ToLower(rand.Text())
		connect(where, `CREATE ROLE `+name+` LOGIN PASSWORD 'secret' IN ROLE `+role)
		u, err := url.Parse(where)
		require.NoError(t, err)
		u.User = url.UserPassword(name, "secret")
		return u.String()
	}
	pool = dbtest.PoolOf(t, login("countersign_app")) // it does not see when another login's transaction began

	const snapshot = `SET application_name = 'reports'; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM audit.calls`
	auditor := login("countersign_auditor")
	forgotten := connect(auditor, snapshot)
	require.Empty(t, report(), "while it is young")

	connect(where, `INSERT INTO audit_checkpoints VALUES (1, 0, sha256(''), '', now() - interval '61 seconds')`)
	named := fmt.Sprintf("session %d (", forgotten.PgConn().PID())
	dbtest.Eventually(t, "the session is named", func() bool { return strings.Contains(report(), named) })
	require.Contains(t, report(), `application \"reports\"`)

	_, err := forgotten.Exec(t.Context(), `COMMIT`)
	require.NoError(t, err)
	require.Empty(t, report())
}
