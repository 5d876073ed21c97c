package pgadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

const (
	// rolesVersion is the last migration that creates a role, viewsVersion the one that creates countersign_views.
	rolesVersion, viewsVersion = 19, 17
)

// migrator describes the login that migrates. Its name and the database's are quoted for SQL.
type migrator struct {
	Login, Database string
	CreateRole      bool
	// GrantsAnyRole is what CREATEROLE allowed before Postgres 16.
	GrantsAnyRole bool
	CreateSchema  bool
	PublicExists  bool
	// PublicUsable means that the login can grant USAGE and CREATE on schema public, or that all who need them have them.
	PublicUsable bool
	MissingRoles []string
	// ActsAs lists the roles whose objects the login can alter, and to which it can give objects.
	ActsAs []string
}

const migratorSQL = `WITH r AS (SELECT name, to_regrole(name) AS oid FROM unnest($1::text[]) AS name),
	v AS (SELECT current_setting('server_version_num')::int < 160000 AS before16, to_regnamespace('public')::oid AS public)
	SELECT quote_ident(current_user), quote_ident(current_database()), rolsuper OR rolcreaterole, rolcreaterole AND before16,
		has_database_privilege(current_database(), 'CREATE'), public IS NOT NULL,
		coalesce(has_schema_privilege(public, 'CREATE WITH GRANT OPTION') AND has_schema_privilege(public, 'USAGE WITH GRANT OPTION')
			OR has_schema_privilege(public, 'CREATE') AND (
				SELECT bool_and(has_schema_privilege(grantee, public, 'USAGE') AND (name <> 'countersign_owner' OR has_schema_privilege(grantee, public, 'CREATE')))
				FROM (SELECT name, CASE WHEN oid IS NULL THEN 'public' ELSE name END::name AS grantee FROM r) g), false),
		ARRAY(SELECT name FROM r WHERE oid IS NULL),
		ARRAY(SELECT name FROM r WHERE pg_has_role(oid, 'USAGE') AND pg_has_role(oid, CASE WHEN before16 THEN 'MEMBER' ELSE 'SET' END))
	FROM pg_roles, v WHERE rolname = current_user`

// missing returns the statements that give the login what it lacks to migrate from a version.
func (m migrator) missing(version int) []string {
	var sql []string
	createsRoles := m.CreateRole && version < rolesVersion
	if !createsRoles {
		for _, role := range m.MissingRoles {
			sql = append(sql, "CREATE ROLE "+role+" NOLOGIN;")
		}
	}
	for _, role := range []string{ownerRole, viewsRole} {
		grantsItself := version < viewsVersion && (m.GrantsAnyRole || createsRoles && slices.Contains(m.MissingRoles, role))
		if !grantsItself && !slices.Contains(m.ActsAs, role) {
			sql = append(sql, "GRANT "+role+" TO "+m.Login+";")
		}
	}
	if !m.CreateSchema {
		sql = append(sql, "GRANT CREATE ON DATABASE "+m.Database+" TO "+m.Login+";")
	}
	switch {
	case !m.PublicExists:
		sql = append(sql, "CREATE SCHEMA public AUTHORIZATION "+m.Login+";")
	case m.PublicUsable:
	case version < rolesVersion: // the migrations pass the privileges on
		sql = append(sql, "GRANT USAGE, CREATE ON SCHEMA public TO "+m.Login+" WITH GRANT OPTION;")
	default:
		sql = append(sql, "GRANT USAGE ON SCHEMA public TO "+strings.Join(roles, ", ")+";", "GRANT CREATE ON SCHEMA public TO "+ownerRole+";")
	}
	return sql
}

// ErrCannotMigrate means that the login needs more privileges. Its text follows the name of the login.
var ErrCannotMigrate = errors.New("lacks privileges that the migrations need")

// CheckPrivileges fails if the login cannot migrate from a version. The error ends with the SQL
// that an administrator has to run. It changes nothing.
func CheckPrivileges(ctx context.Context, conn Conn, version int) error {
	rows, err := conn.Query(ctx, migratorSQL, roles)
	if err != nil {
		return fmt.Errorf("read the login's privileges: %w", err)
	}
	m, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[migrator])
	if err != nil {
		return fmt.Errorf("read the login's privileges: %w", err)
	}
	if sql := m.missing(version); len(sql) > 0 {
		return fmt.Errorf("the login %s %w. Nothing was changed. "+
			"Have an administrator run this in the database %s, then migrate again:\n\n  %s", m.Login, ErrCannotMigrate, m.Database, strings.Join(sql, "\n  "))
	}
	return nil
}

// SchemaVersion returns the schema version. It is 0 if the database was never migrated, or if the login cannot read the version.
func SchemaVersion(ctx context.Context, conn Conn) (int, error) {
	var readable bool
	var version int
	err := conn.QueryRow(ctx, `SELECT coalesce(has_table_privilege(to_regclass('schema_migrations'), 'SELECT'), false)`).Scan(&readable)
	if err == nil && readable {
		err = conn.QueryRow(ctx, `SELECT coalesce(max(version), 0) FROM schema_migrations`).Scan(&version)
	}
	if err != nil {
		return 0, fmt.Errorf("read the schema version: %w", err)
	}
	return version, nil
}
