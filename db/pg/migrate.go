package pg

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database"
	pgxmigrate "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"countersign/db/pgadmin"
	"countersign/migrations"
)

// Migrate brings the database up to the schema of this build and returns the versions before and
// after. It first checks that the login has the privileges to do so. The objects it creates belong
// to [OwnerRole]. Processes that migrate at the same time wait for each other.
func Migrate(ctx context.Context, url string) (from, to int, err error) {
	return MigrateTo(ctx, url, migrations.Latest)
}

// MigrateTo migrates the database up or down to a version. Version 0 removes the schema.
func MigrateTo(ctx context.Context, url string, version int) (from, to int, err error) {
	cfg, err := pgadmin.ParseURL(url)
	if err != nil {
		return 0, 0, err
	}
	if err := pgadmin.CheckPooler(ctx, cfg); err != nil {
		return 0, 0, fmt.Errorf("connect to the database: %w", err)
	}
	conn := stdlib.OpenDB(*cfg, stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		// The operator's timeouts do not suit migrations: building an index is slow, and the lock's session is idle meanwhile.
		// From Postgres 16 on, the creator of a role can act as it only with createrole_self_grant.
		_, err := conn.Exec(ctx, pgadmin.NoTimeouts+`; `+pgadmin.FixedSettings+`; SET lock_timeout = '`+lockWait+`';
			SELECT set_config('createrole_self_grant', 'set, inherit', false) WHERE current_setting('server_version_num')::int >= 160000`)
		return err
	}))
	defer conn.Close() //nolint:errcheck // the work is done
	lock, err := lockMigrations(ctx, conn)
	if err != nil {
		return 0, 0, err
	}
	defer lock.Close() //nolint:errcheck // its session ends with conn, and the lock with it
	if err := withPgx(lock, func(c *pgx.Conn) error { return preflight(ctx, c, version) }); err != nil {
		return 0, 0, err
	}
	m, err := migrator(conn)
	if err != nil {
		return 0, 0, err
	}
	defer m.Close() //nolint:errcheck // the work is done
	from, err = currentVersion(m)
	if err != nil {
		return 0, 0, err
	}
	if from < version || version != migrations.Latest {
		err = migrateWithRetry(ctx, m, from, version)
	}
	if err != nil && !errors.Is(err, migrate.ErrNoChange) {
		return from, from, fmt.Errorf("migrate from %d to %d: %w", from, version, withoutSQL(err))
	}
	if to, err = currentVersion(m); err != nil {
		return from, to, err
	}
	return from, to, withPgx(lock, func(c *pgx.Conn) error { return transferOwnership(ctx, c, to) })
}

// preflight checks the privileges and name conflicts that would stop a migration, before anything is written.
func preflight(ctx context.Context, conn *pgx.Conn, to int) error {
	from, err := pgadmin.SchemaVersion(ctx, conn)
	if err != nil || from >= to {
		return err
	}
	if err := pgadmin.CheckPrivileges(ctx, conn, from); err != nil || from > 0 {
		return err
	}
	return pgadmin.CheckNamesFree(ctx, conn)
}

func withPgx(conn *sql.Conn, f func(*pgx.Conn) error) error {
	return conn.Raw(func(driver any) error {
		return f(driver.(*stdlib.Conn).Conn()) //nolint:forcetypeassert // opened with stdlib.OpenDB
	})
}

// lockMigrations takes the lock that serializes migrations. The library's own lock covers only one
// run: reading the version outside it would mistake another process's dirty mark for a failure.
func lockMigrations(ctx context.Context, db *sql.DB) (*sql.Conn, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to the database: %w", err)
	}
	if _, err := conn.ExecContext(ctx, `SET lock_timeout = 0; SELECT pg_advisory_lock(hashtextextended('countersign/migrate', 0))`); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("wait for other migrations: %w", err)
	}
	return conn, nil
}

func migrator(conn *sql.DB) (*migrate.Migrate, error) {
	source, err := iofs.New(migrations.FS, ".")
	if err != nil {
		return nil, fmt.Errorf("read migrations: %w", err)
	}
	target, err := pgxmigrate.WithInstance(conn, &pgxmigrate.Config{})
	if err != nil {
		return nil, fmt.Errorf("prepare migrations: %w", err)
	}
	m, err := migrate.NewWithInstance("iofs", source, "pgx5", &stepDriver{Driver: target})
	if err != nil {
		return nil, fmt.Errorf("prepare migrations: %w", err)
	}
	return m, nil
}

// withoutSQL removes the step's full SQL, which the library includes in its errors.
func withoutSQL(err error) error {
	var step database.Error
	if errors.As(err, &step) && step.OrigErr != nil {
		return step.OrigErr
	}
	if mark, ok := errors.AsType[*database.Error](err); ok && mark.OrigErr != nil {
		return mark.OrigErr
	}
	return err
}

// clearDirty clears the dirty mark of a failed step that can be run again. offset leads from the marked version to the
// schema's real version: -1 after an up step, and 1 after a down step.
func clearDirty(m *migrate.Migrate, offset int) {
	if marked, dirty, err := m.Version(); err == nil && dirty {
		_ = m.Force(cmp.Or(int(marked)+offset, database.NilVersion)) // if this fails, the next run reports the mark
	}
}

// clearDirtySQL returns the statement that clears the dirty mark of a failed up step. That is safe: a step is one transaction,
// with only the mark outside it, or is written so that it can be run again.
func clearDirtySQL(version int) string {
	if version <= 1 {
		return "DELETE FROM schema_migrations"
	}
	return fmt.Sprintf("UPDATE schema_migrations SET version = %d, dirty = false", version-1)
}

func currentVersion(m *migrate.Migrate) (int, error) {
	version, dirty, err := m.Version()
	switch {
	case errors.Is(err, migrate.ErrNilVersion):
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("read schema version: %w", err)
	case dirty:
		return 0, fmt.Errorf("the schema is marked dirty at version %d: that migration failed, and is safe to repeat. "+
			"Fix the cause, run %q and migrate again", version, clearDirtySQL(int(version)))
	}
	return int(version), nil
}
