package dbaccess

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Grantee is a role other than Countersign's that has privileges on our tables, columns or views. Names are quoted for SQL.
type Grantee struct {
	Role      string
	Relations []string
}

// Grantees lists the roles, including PUBLIC, that were granted privileges outside the migrations.
func Grantees(ctx context.Context, conn Conn) ([]Grantee, error) {
	objects, schemas, err := created()
	if err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, `SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, array_agg(DISTINCT c.oid::regclass::text)
		FROM (`+ourRelations+`) c, LATERAL (SELECT grantee FROM aclexplode(c.relacl)
			UNION SELECT grantee FROM pg_attribute, aclexplode(attacl) WHERE attrelid = c.oid AND NOT attisdropped) a
		WHERE grantee <> c.relowner AND grantee::regrole::text <> ALL($3::text[]) GROUP BY 1 ORDER BY 1`, objects, schemas, roles)
	if err != nil {
		return nil, fmt.Errorf("read the grants: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Grantee])
}

// OtherLogins lists the other logins that can connect and reach our data through a role, as
// "login (role role)". It leaves out superusers, which can do anything.
func OtherLogins(ctx context.Context, conn Conn) ([]string, error) {
	return column(ctx, conn, `SELECT format('%I (%s)', l.rolname, string_agg(r.rolname, ' ' ORDER BY r.rolname))
		FROM pg_roles l JOIN pg_roles r ON pg_has_role(l.oid, r.oid, 'MEMBER')
		WHERE (r.rolname = ANY($1::text[]) OR r.rolname IN ('pg_read_all_data', 'pg_write_all_data'))
			AND l.rolcanlogin AND NOT l.rolsuper AND l.rolname <> session_user AND has_database_privilege(l.oid, current_database(), 'CONNECT')
		GROUP BY l.rolname ORDER BY l.rolname`, roles)
}
