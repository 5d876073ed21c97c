// Package dbaccess manages ownership of and access to Countersign's database: the privileges that
// migrating needs, the owner of the objects, and the logins that may connect.
//
// Postgres roles belong to the whole server, so every installation on a server shares the
// countersign_* roles. Only the CONNECT privilege keeps one installation's logins out of
// another's database.
package dbaccess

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
