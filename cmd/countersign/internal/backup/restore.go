package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/db/pgadmin"
)

const (
	ownerRole    = "countersign_owner"
	serviceRoles = "{countersign_app,countersign_integrator,countersign_signer,countersign_shredder}"
	// stopReason is what doctor and the console show during the restore stop.
	stopReason = "the database was restored from a backup, so it lacks the calls that were sent since"
)

// ErrNotEmpty means that a restore would overwrite data.
var ErrNotEmpty = errors.New("has data, and a restore never overwrites it")

// Restored is the result of a restore.
type Restored struct {
	Contents
	// Stopped means that no call is sent until an operator ends the restore stop.
	Stopped bool
	// Unfinished is what the restore has stopped.
	Unfinished []Stopped
	// Notes are messages for the operator.
	Notes []string
}

// Restore loads a backup into the service's database, which must be empty or missing. It creates the roles and the
// service's login.
//
// A backup cannot know which calls were sent after it, and a checkpoint file may be as old as the backup. So Restore
// records a restore stop, unless latest says that the service has not run since the backup.
//
// The schema version is written last, in one transaction with the stop. No service starts on a database without a
// version, so an interrupted restore cannot send a call.
//
// accept can refuse the backup before anything is changed.
func (d Database) Restore(ctx context.Context, path string, latest bool, accept func(Contents) error) (r Restored, err error) {
	defer func() { err = explain(err) }()
	file, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return r, err
	}
	defer file.Close() //nolint:errcheck // only read
	server, err := d.connectToServer(ctx)
	if err != nil && d.Admin.raw == d.Service.raw {
		return r, fmt.Errorf("%w; %w", err, ErrPrivileges)
	}
	if err != nil {
		return r, err
	}
	defer server.Close(ctx) //nolint:errcheck // each statement has committed
	t, contents, err := d.check(ctx, file)
	if r.Contents, r.Stopped = contents, !latest; err != nil {
		return r, err
	}
	if latest && contents.running {
		return r, errors.New("the service was running during this backup, so it may have sent calls since. Stop it and back up again, or restore without --latest")
	}
	if err := accept(contents); err != nil {
		return r, err
	}
	suffix, err := pgadmin.LoginSuffix(ctx, server)
	if err != nil {
		return r, err
	}
	d.role = strings.TrimSuffix(d.Service.config.User, suffix)
	admin, err := d.create(ctx, server, contents.encoding)
	if err != nil {
		return r, err
	}
	conn, err := admin.connect(ctx)
	if err != nil {
		return r, err
	}
	defer conn.Close(ctx) //nolint:errcheck // each statement has committed
	if r.Notes, err = d.prepare(ctx, conn, contents.roles); err != nil {
		return r, err
	}
	leftOut, err := t.load(ctx, admin, file)
	if err != nil {
		return r, fmt.Errorf("nothing was restored: %w", err)
	}
	r.Notes = append(r.Notes, leftOut...)
	if err := finish(ctx, conn, &r); err != nil {
		return r, fmt.Errorf("the restore is incomplete, and no service starts on it. Remove the database and restore again: %w", err)
	}
	return r, nil
}

// connectToServer connects as Admin. The database that it names may be the one that is lost.
func (d Database) connectToServer(ctx context.Context) (*pgx.Conn, error) {
	conn, err := d.Admin.connect(ctx)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "3D000" {
		return d.Admin.in("postgres").connect(ctx)
	}
	return conn, err
}

// check reads the whole backup, with the oldest tools that can.
func (d Database) check(ctx context.Context, file *os.File) (t tools, c Contents, err error) {
	found, err := d.findTools(ctx, "pg_restore", toolsFor(file))
	if err != nil {
		return t, c, err
	}
	for _, t = range found { // the format may be newer than toolsFor knows
		if c, err = t.read(ctx, file); err == nil || !strings.Contains(err.Error(), "unsupported version") {
			break
		}
	}
	if err != nil {
		err = fmt.Errorf("%s cannot be restored, and nothing was changed: %w", file.Name(), err)
	}
	return t, c, err
}

// create makes the database and the service's login if they are missing, and refuses a database that is in use.
// A new database gets the backup's encoding. It returns the administrator's address of the database.
func (d Database) create(ctx context.Context, server *pgx.Conn, encoding string) (Address, error) {
	service := d.Service.config
	admin := d.Admin.in(service.Database)
	if err := checkEncoding(ctx, server, admin, encoding); err != nil {
		return admin, err
	}
	createLogin, err := pgadmin.CreateLogin(ctx, server, d.role, service.Password)
	if err != nil {
		return admin, err
	}
	rows, err := server.Query(ctx, `
		SELECT format('CREATE DATABASE %I', $1::text) || coalesce((SELECT format($$ TEMPLATE template0 ENCODING %L LOCALE 'C'$$, $4::text) FROM pg_database
			WHERE datname = 'template1' AND encoding <> pg_char_to_encoding($4::text::name)), '') WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = $1) UNION ALL
		SELECT $3::text WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = $2)`,
		service.Database, d.role, createLogin, encoding)
	if err != nil {
		return admin, err
	}
	statements, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return admin, err
	}
	var others int
	if err := server.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity
		WHERE datname = $1 AND application_name = 'countersign'`, service.Database).Scan(&others); err != nil {
		return admin, err
	}
	if others > 0 {
		return admin, fmt.Errorf("%s is in use, and nothing was changed. Stop every Countersign process first", admin)
	}
	for _, sql := range statements {
		if _, err := server.Exec(ctx, sql); err != nil {
			return admin, fmt.Errorf("create the database and its login: %w", err)
		}
	}
	return admin, nil
}

// prepare checks that the database is empty and is the service's, and creates the roles and privileges that a dump lacks.
func (d Database) prepare(ctx context.Context, conn *pgx.Conn, roles []string) (notes []string, err error) {
	var busy, filled bool
	if err := conn.QueryRow(ctx, `SELECT NOT pg_try_advisory_lock(hashtextextended('countersign/migrate', 0)), EXISTS (
		SELECT FROM pg_class c WHERE relkind IN ('r', 'p') AND relnamespace::regnamespace::text IN ('public', 'audit')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e'))`).Scan(&busy, &filled); err != nil {
		return nil, err
	}
	if busy {
		return nil, fmt.Errorf("%s is in use by another restore or a migration", d.Service)
	}
	if filled {
		return nil, fmt.Errorf("%s %w", d.Service, ErrNotEmpty)
	}
	for _, role := range roles {
		var exists bool
		err := conn.QueryRow(ctx, `SELECT to_regrole($1) IS NOT NULL`, role).Scan(&exists)
		if err == nil && !exists {
			_, err = conn.Exec(ctx, `CREATE ROLE `+role+` NOLOGIN`)
			if !strings.HasPrefix(role, "countersign_") {
				notes = append(notes, "created the role "+role+" without a login, because the backup refers to it")
			}
		}
		if err != nil {
			return nil, fmt.Errorf("create the role %s: %w", role, err)
		}
	}
	if err := d.grant(ctx, conn); err != nil {
		return nil, fmt.Errorf("set up the roles: %w", err)
	}
	if _, err := pgadmin.Restrict(ctx, conn, []string{d.role}, true); err != nil {
		return nil, err
	}
	same, err := Same(ctx, d.Admin.in(d.Service.Database()), d.Service)
	if err != nil {
		return nil, fmt.Errorf("nothing was restored, because the service's login does not work: %w", err)
	}
	if !same {
		return nil, fmt.Errorf("nothing was restored, because MIGRATE_DATABASE_URL leads to another server than %s", d.Service)
	}
	return notes, nil
}

// grant gives the service's login its roles. It also lets an administrator who is no superuser create objects for their
// owners, which needs the owners' roles, and CREATE for them in each schema. It names the administrator, because a grant to
// CURRENT_USER crashes some Supabase servers (supabase/supautils#205).
func (d Database) grant(ctx context.Context, conn *pgx.Conn) error {
	var missing []string
	if err := conn.QueryRow(ctx, `SELECT ARRAY(
		SELECT format('GRANT %s TO %I', r, current_user) FROM unnest('{countersign_owner,countersign_views}'::text[]) r WHERE NOT pg_has_role(r, 'USAGE') UNION ALL
		SELECT format('GRANT %s TO %I', r, $1::text) FROM unnest($2::text::text[]) r WHERE NOT pg_has_role($1, r, 'MEMBER'))`,
		d.role, serviceRoles).Scan(&missing); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, strings.Join(append(missing, `GRANT CREATE ON SCHEMA public TO countersign_owner`,
		`CREATE SCHEMA IF NOT EXISTS audit AUTHORIZATION countersign_owner`, `GRANT CREATE ON SCHEMA audit TO countersign_views`), ";"))
	return err
}

// finish checks the rows, records the restore stop, and makes the database usable.
func finish(ctx context.Context, conn *pgx.Conn, r *Restored) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		var tickets, events int64
		if err := tx.QueryRow(ctx, countSQL).Scan(&tickets, &events); err != nil {
			return err
		}
		if tickets != r.Tickets || events != r.Events {
			return fmt.Errorf("the database has %d of %d tickets and %d of %d events", tickets, r.Tickets, events, r.Events)
		}
		if err := pgadmin.AllowBackups(ctx, tx); err != nil {
			return err
		}
		b := &pgx.Batch{}
		if r.Stopped {
			var err error
			if r.Unfinished, err = listStopped(ctx, tx); err != nil {
				return err
			}
			b.Queue(dropClicksSQL)
			b.Queue(recordStopSQL, stopReason)
		} else { // The signer then sees a restart instead of a load, and accepts that the checkpoint file stayed behind.
			b.Queue(`UPDATE audit_status SET timeline = regexp_replace(server_timeline(), '[^/]*$', '0') WHERE part = 'signer'`)
			b.Queue(`DELETE FROM audit_publications WHERE sink LIKE 'file %'`)
		}
		b.Queue(`DELETE FROM processes`)
		b.Queue(`DELETE FROM workers`) // migrate would take them for running ones
		b.Queue(`REVOKE CREATE ON SCHEMA audit FROM countersign_views`)
		b.Queue(`INSERT INTO schema_migrations (version, dirty) VALUES ($1, false)`, r.Schema)
		b.Queue(`ANALYZE tickets, calls, audit_events, audit_leaves`) // a dump has no statistics
		return tx.SendBatch(ctx, b).Close()
	})
}
