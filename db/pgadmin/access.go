package pgadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Access says who can connect to the database. Names are quoted for SQL.
type Access struct {
	Database string
	// Public means that every login on the server can connect.
	Public bool
	// Owned means that the current login can grant and revoke CONNECT.
	Owned bool
	// Others are the other Countersign databases on the server. OpenOthers are those that every login can connect to.
	Others, OpenOthers []string
	// Members are the direct members of the countersign_* roles, whichever installation they belong to.
	Members []string
	// Users are the roles known to use this database: they are connected to it, or own or may use something in it.
	Users []string
}

const accessSQL = `WITH ours AS (SELECT oid FROM pg_roles WHERE rolname = ANY($1::text[])),
	here AS (SELECT oid, datname, datdba FROM pg_database WHERE datname = current_database()),
	others AS (SELECT oid, datname FROM pg_database WHERE datname <> current_database() AND oid IN (
		SELECT dbid FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid IN (SELECT oid FROM ours))),
	candidates AS (SELECT r.oid, rolname FROM pg_roles r, here
		WHERE NOT rolsuper AND r.oid <> datdba AND rolname !~ '^pg_' AND r.oid NOT IN (SELECT oid FROM ours))
	SELECT quote_ident(datname), has_database_privilege('public', here.oid, 'CONNECT'), pg_has_role(datdba, 'USAGE'),
		ARRAY(SELECT quote_ident(datname) FROM others ORDER BY 1),
		ARRAY(SELECT quote_ident(datname) FROM others WHERE has_database_privilege('public', oid, 'CONNECT') ORDER BY 1),
		ARRAY(SELECT quote_ident(rolname) FROM candidates
			WHERE oid IN (SELECT member FROM pg_auth_members WHERE roleid IN (SELECT oid FROM ours)) ORDER BY 1),
		ARRAY(SELECT quote_ident(rolname) FROM candidates WHERE oid IN (SELECT usesysid FROM pg_stat_activity WHERE datid = here.oid)
			OR oid IN (SELECT refobjid FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND dbid = here.oid) ORDER BY 1)
	FROM here`

// ReadAccess reads who can connect to the database.
func ReadAccess(ctx context.Context, conn Conn) (Access, error) {
	rows, err := conn.Query(ctx, accessSQL, roles)
	if err != nil {
		return Access{}, fmt.Errorf("read who can connect to the database: %w", err)
	}
	a, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[Access])
	if err != nil {
		return Access{}, fmt.Errorf("read who can connect to the database: %w", err)
	}
	return a, nil
}

// Restrict revokes CONNECT from PUBLIC and grants it to this installation's logins, and returns
// messages for the operator, which also name the other [Grantees]. logins are the ones that the
// operator named. fresh means that the database was just created.
func Restrict(ctx context.Context, conn Conn, logins []string, fresh bool) ([]string, error) {
	a, err := ReadAccess(ctx, conn)
	if err != nil {
		return nil, err
	}
	named, err := column(ctx, conn, `SELECT quote_ident(name) FROM unnest($1::text[]) AS name`, logins)
	if err != nil {
		return nil, fmt.Errorf("quote the logins: %w", err)
	}
	sql, messages := a.plan(named, fresh)
	if sql != "" {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return nil, fmt.Errorf("set who can connect to the database: %w", err)
		}
	}
	if len(a.OpenOthers) > 0 {
		messages = append(messages, "warning: this installation's logins can read other Countersign databases on this server: "+
			FirstNames(a.OpenOthers)+". Run countersign migrate --login NAME on each of them.")
	}
	grantees, err := Grantees(ctx, conn)
	for _, g := range grantees {
		messages = append(messages, "warning: "+g.Warning()+"; "+g.Advice())
	}
	return messages, err
}

// plan decides which statements to run. It never guesses which installation a login belongs to:
// a wrong guess would lock a running service out.
func (a Access) plan(named []string, fresh bool) (sql string, messages []string) {
	allowed := named
	switch {
	case !a.Public && len(named) == 0:
		return "", nil
	case !a.Public:
	case len(named) > 0 || fresh && len(a.Others) > 0:
		allowed = slices.Concat(named, a.Users)
	case len(a.Others) == 0:
		allowed = slices.Concat(a.Members, a.Users)
	default:
		return "", []string{"warning: " + a.OpenWarning() + "; " + OpenAdvice}
	}
	allowed = slices.Compact(slices.Sorted(slices.Values(allowed)))
	grantees := allowed
	if a.Public { // backups and monitoring keep working
		grantees = slices.Concat(allowed, []string{"pg_monitor", "pg_read_all_data"})
	}
	sql = "GRANT CONNECT ON DATABASE " + a.Database + " TO " + strings.Join(grantees, ", ") + ";"
	if a.Public {
		sql += " REVOKE CONNECT ON DATABASE " + a.Database + " FROM PUBLIC;"
	}
	if !a.Owned {
		return "", []string{"warning: only the owner of " + a.Database + " can set who connects to it. Have the owner run: " + sql}
	}
	if len(allowed) > 0 {
		messages = append(messages, "granted CONNECT on "+a.Database+" to "+strings.Join(allowed, ", "))
	}
	if a.Public {
		messages = append(messages, "revoked CONNECT on "+a.Database+" from PUBLIC. To let another login in: GRANT CONNECT ON DATABASE "+a.Database+" TO name")
	}
	return sql, messages
}

// OpenAdvice says what to do about [Access.OpenWarning].
const OpenAdvice = "run countersign migrate with --login NAME for each login of this installation"

// OpenWarning describes a database that other installations can read.
func (a Access) OpenWarning() string {
	return "every login can connect to " + a.Database + ", so the logins of other Countersign databases on this server (" + FirstNames(a.Others) + ") can read it"
}

// FirstNames joins the first names of a list, and counts the rest.
func FirstNames(names []string) string {
	const most = 20
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
