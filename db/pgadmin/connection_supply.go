package pgadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/internal/deadline"
)

// responseTimeout bounds connecting, and each query of a check. A full pooler accepts a connection and then waits.
const responseTimeout = 5 * time.Second

var (
	// ErrTransactionMode means that a pooler does not keep a client on one server connection.
	ErrTransactionMode = errors.New("the connection pooler is in transaction or statement mode, but Countersign needs LISTEN, " +
		"advisory locks and session settings: set pool_mode = session, or use the database's direct address")
	// ErrPoolerFull means that a connection was accepted but not served.
	ErrPoolerFull = errors.New("the server accepted a connection but did not answer a query: " +
		"if it is a pooler, enlarge its pool or lower database.max_connections")
)

// Supply is what a server offers to one login.
type Supply struct {
	// Limit is the lowest limit that applies, and Setting says where it is set.
	Limit   int
	Setting string
	// Ours counts Countersign's other connections to this database. Others counts the rest that count against Limit.
	Ours, Others int
	// Pooled is set behind a pooler, whose own limit cannot be queried.
	Pooled bool
}

// ConnConfig returns the settings for one of Countersign's connections.
func ConnConfig(url string) (*pgx.ConnConfig, error) {
	config, err := ParseURL(url)
	if err != nil {
		return nil, err
	}
	config.ConnectTimeout = deadline.Of(responseTimeout)
	return config, nil
}

// A superuser is exempt from the reserve and from the limits of logins and databases.
const supplyQuery = `WITH a AS (SELECT usename, datname, application_name = 'countersign' AND datname = current_database() AS ours
		FROM pg_stat_activity WHERE datname IS NOT NULL AND usename IS NOT NULL AND pid <> pg_backend_pid())
	SELECT l.n, l.setting, (SELECT count(*) FROM a WHERE ours), l.others
	FROM pg_roles r, pg_database d, LATERAL (VALUES
		(current_setting('max_connections')::int - CASE WHEN r.rolsuper THEN 0 ELSE
			current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0) END,
			'max_connections', (SELECT count(*) FROM a WHERE NOT ours), true),
		(r.rolconnlimit, 'the login''s CONNECTION LIMIT', (SELECT count(*) FROM a WHERE NOT ours AND usename = session_user), NOT r.rolsuper),
		(d.datconnlimit, 'the database''s CONNECTION LIMIT', (SELECT count(*) FROM a WHERE NOT ours AND datname = d.datname), NOT r.rolsuper)
	) l(n, setting, others, applies)
	WHERE r.rolname = session_user AND d.datname = current_database() AND l.applies AND l.n >= 0 ORDER BY l.n LIMIT 1`

// QuerySupply asks the server for its supply. It fails with [ErrTransactionMode] behind an unsuitable pooler.
func QuerySupply(ctx context.Context, config *pgx.ConnConfig) (Supply, error) {
	conn, pooled, err := connectChecked(ctx, config)
	if err != nil {
		return Supply{}, err
	}
	defer conn.Close(ctx) //nolint:errcheck // it wrote nothing
	s := Supply{Pooled: pooled}
	return s, query(ctx, conn, supplyQuery, &s.Limit, &s.Setting, &s.Ours, &s.Others)
}

// CheckPooler fails with [ErrTransactionMode] behind an unsuitable pooler. Call it before any SET or prepared
// statement, which such a pooler would pass on to its other clients.
func CheckPooler(ctx context.Context, config *pgx.ConnConfig) error {
	conn, _, err := connectChecked(ctx, config)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// MeasurePool opens up to n connections at once, closes them again, and returns how many were served. It measures the
// free part of a pooler's pool.
func MeasurePool(ctx context.Context, config *pgx.ConnConfig, n int) int {
	for served := range n {
		conn, err := pgx.ConnectConfig(ctx, config)
		if err != nil {
			return served
		}
		defer conn.Close(ctx) //nolint:errcheck // it wrote nothing
		if query(ctx, conn, backendPID, new(uint32)) != nil {
			return served
		}
	}
	return max(n, 0)
}

const backendPID = `SELECT pg_backend_pid()`

// connectChecked connects, and reports whether a pooler is in between: a pooler makes up the pid that it announces.
func connectChecked(ctx context.Context, config *pgx.ConnConfig) (conn *pgx.Conn, pooled bool, err error) {
	if conn, err = pgx.ConnectConfig(ctx, config); err != nil {
		return nil, false, err
	}
	var pid uint32
	err = query(ctx, conn, backendPID, &pid)
	if pooled = pid != conn.PgConn().PID(); err == nil && pooled {
		err = checkSessionMode(ctx, conn, pid)
	}
	if err != nil {
		_ = conn.Close(ctx)
		return nil, false, err
	}
	return conn, pooled, nil
}

// checkSessionMode opens a transaction on a second connection. In transaction mode that takes over the first
// connection's backend, or the first connection moves to another one.
func checkSessionMode(ctx context.Context, conn *pgx.Conn, pid uint32) error {
	second, err := pgx.ConnectConfig(ctx, conn.Config())
	if err != nil {
		return err
	}
	defer second.Close(ctx) //nolint:errcheck // it wrote nothing
	var taken, after uint32
	if err := query(ctx, second, backendPID, &taken); err != nil {
		return err
	}
	if taken == pid {
		return ErrTransactionMode
	}
	if _, err := second.Exec(ctx, `BEGIN`); err != nil {
		if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "08P01" { // statement mode
			return ErrTransactionMode
		}
		return err
	}
	defer second.Exec(ctx, `ROLLBACK`) //nolint:errcheck // closing rolls back too, but a pooler then drops the backend
	if err := query(ctx, conn, backendPID, &after); err != nil {
		return err
	}
	if after != pid {
		return ErrTransactionMode
	}
	return nil
}

// query reads one row without preparing a statement.
func query(ctx context.Context, conn *pgx.Conn, sql string, into ...any) error {
	bounded, cancel := context.WithTimeout(ctx, deadline.Of(responseTimeout))
	defer cancel()
	err := conn.QueryRow(bounded, sql, pgx.QueryExecModeExec).Scan(into...)
	if err != nil && bounded.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w (%w)", ErrPoolerFull, err)
	}
	return err
}
