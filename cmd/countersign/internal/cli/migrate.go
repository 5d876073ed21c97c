package cli

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/db"
	"countersign/internal/dbaccess"
)

type migrateCmd struct {
	DatabaseURL string   `help:"Postgres to migrate, as a login that may create tables and roles (or $MIGRATE_DATABASE_URL, or $DATABASE_URL)." placeholder:"URL"`
	Login       []string `help:"Let this login or group connect to the database. May be repeated." placeholder:"NAME"`
}

// Help is shown below the flags.
func (migrateCmd) Help() string {
	return `Applies the missing migrations, including River's. The objects belong to the role
countersign_owner, which cannot log in. Each part of the service has its own role (docs/production.md).
The login that migrates owns the database and may create roles. If it lacks a privilege, migrate
changes nothing and prints the SQL for an administrator.

  psql -U postgres -c "CREATE ROLE migrator LOGIN CREATEROLE PASSWORD '…'"
  psql -U postgres -c "CREATE DATABASE countersign OWNER migrator"
  export MIGRATE_DATABASE_URL=postgres://migrator@db/countersign
  countersign migrate

The service's login is a member of the service's roles, and owns nothing:

  psql "$MIGRATE_DATABASE_URL" -c "CREATE ROLE gate LOGIN PASSWORD '…' IN ROLE countersign_app, countersign_integrator, countersign_signer"
  countersign migrate --login gate
  DATABASE_URL=postgres://gate@db/countersign  countersign serve --config countersign.yaml

All installations on a Postgres server share these roles, so migrate revokes CONNECT from PUBLIC.
If this is the only installation, the existing members of the roles keep their access. Otherwise,
and for logins created later, name each login with --login.

Processes that migrate at the same time wait for each other. Safe to repeat.`
}

// Run migrates the database and restricts who may connect to it.
func (c migrateCmd) Run(env environment) error {
	c.DatabaseURL = cmp.Or(c.DatabaseURL, env.getenv("MIGRATE_DATABASE_URL"), env.getenv("DATABASE_URL"))
	if c.DatabaseURL == "" {
		return usageError{errors.New("give --database-url, or set MIGRATE_DATABASE_URL or DATABASE_URL")}
	}
	from, to, err := db.Migrate(env.ctx, c.DatabaseURL)
	if err != nil {
		return err
	}
	done := fmt.Sprintf("schema migrated from version %d to %d", from, to)
	if from == to {
		done = fmt.Sprintf("schema is at version %d, nothing to do", to)
	}
	if _, err := fmt.Fprintln(env.stdout, done); err != nil {
		return err
	}
	return c.restrictAccess(env, from == 0)
}

// restrictAccess keeps the logins of other installations out of the database.
func (c migrateCmd) restrictAccess(env environment, fresh bool) error {
	conn, err := pgx.Connect(env.ctx, c.DatabaseURL)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	defer conn.Close(env.ctx) //nolint:errcheck // the work is done
	// Concurrent grants on one database fail, so take the migration lock again. Closing releases it.
	if _, err := conn.Exec(env.ctx, `SET lock_timeout = 0; SET statement_timeout = 0; SELECT pg_advisory_lock(hashtextextended('countersign/migrate', 0))`); err != nil {
		return fmt.Errorf("wait for other migrations: %w", err)
	}
	messages, err := dbaccess.Restrict(env.ctx, conn, c.Login, fresh)
	for _, message := range messages {
		_, _ = fmt.Fprintln(env.stderr, message)
	}
	return err
}
