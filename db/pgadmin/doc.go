// Package pgadmin deals with the Postgres server before a store is open.
//
//   - The url files check connection strings. The driver reads any text that is not a URL as key=value settings, so a
//     mistyped URL could silently connect to the default host and database.
//   - The connection files decide how many connections a process may open, and find out how many the server offers.
//   - The other files manage access: the privileges that migrating needs, the owner of the objects, and the logins.
//
// Postgres roles belong to the whole server, so every installation on a server shares the
// countersign_* roles. Only the CONNECT privilege keeps one installation's logins out of
// another's database.
package pgadmin

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Conn is a connection, a pool or a transaction.
type Conn interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

const ownerRole, viewsRole = "countersign_owner", "countersign_views"

// roles are the roles that the migrations create.
var roles = []string{
	ownerRole, viewsRole, "countersign_app", "countersign_auditor", "countersign_integrator", "countersign_shredder", "countersign_signer",
}

func column(ctx context.Context, conn Conn, sql string, args ...any) ([]string, error) {
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
