package pgadmin

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Grantee is a role other than Countersign's that has privileges on our objects.
type Grantee struct {
	// Role is quoted for SQL.
	Role string
	// Revoke has the statements that remove the privileges.
	Revoke string
}

// Warning says what was found.
func (g Grantee) Warning() string {
	return g.Role + " has privileges that the migrations did not grant"
}

// Advice says what to do. It ends with the SQL.
func (g Grantee) Advice() string {
	return "unless that is intended, run this as the login that migrates: " + g.Revoke
}

// granteesSQL reads the grants on our relations, their columns and sequences, and our functions. It also reads the owner's
// default privileges, which apply to each month's new partition. $1 and $2 are the results of created, and $3 our roles.
//
// Postgres lets PUBLIC execute every new function. That gives access only if the function runs as its owner. A role that
// may pass a privilege on needs CASCADE.
const granteesSQL = `WITH relations AS (` + ourRelations + `),
	acls (command, name, owner, acl, public_counts) AS (
		SELECT 'REVOKE ALL ON', oid::regclass::text, relowner, relacl, true FROM pg_class
			WHERE oid IN (SELECT oid FROM relations) OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend
				WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid IN (SELECT oid FROM relations))
		UNION ALL SELECT 'REVOKE ALL ON', c.oid::regclass::text, relowner, attacl, true
			FROM relations c JOIN pg_attribute ON attrelid = c.oid AND NOT attisdropped
		UNION ALL SELECT 'REVOKE ALL ON FUNCTION', oid::regprocedure::text, proowner, coalesce(proacl, acldefault('f', proowner)), prosecdef
			FROM pg_proc WHERE pronamespace::regnamespace || '.' || proname = ANY($1::text[])
		UNION ALL SELECT concat('ALTER DEFAULT PRIVILEGES FOR ROLE ', defaclrole::regrole,
				' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, ' REVOKE ALL ON'), 'TABLES', defaclrole, defaclacl, true
			FROM pg_default_acl WHERE defaclrole = to_regrole('` + ownerRole + `') AND defaclobjtype = 'r'),
	grants AS (SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS role, command, name, is_grantable
		FROM acls, aclexplode(acl) WHERE grantee <> owner AND (grantee <> 0 OR public_counts)),
	statements AS (SELECT role, command, format('%s %s FROM %s%s;', command, string_agg(DISTINCT name, ', ' ORDER BY name), role,
			CASE WHEN bool_or(is_grantable) THEN ' CASCADE' END) AS sql
		FROM grants WHERE role <> ALL($3::text[]) GROUP BY role, command)
	SELECT role, string_agg(sql, ' ' ORDER BY command) FROM statements GROUP BY role ORDER BY role`

// Grantees lists the roles, including PUBLIC, that were granted privileges outside the migrations.
func Grantees(ctx context.Context, conn Conn) ([]Grantee, error) {
	objects, schemas, err := created()
	if err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, granteesSQL, objects, schemas, roles)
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
