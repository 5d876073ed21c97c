package cli

import (
	"cmp"
	"errors"
	"fmt"

	"countersign/cmd/countersign/internal/backup"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/pg"
	"countersign/db/pgadmin"
)

type migrateCmd struct {
	policyFlags
	DatabaseURL string   `help:"Postgres to migrate, as a login that may create tables and roles (or $MIGRATE_DATABASE_URL). Default: the configured database." placeholder:"URL"`
	Login       []string `help:"Let this login or group connect to the database. May be repeated." placeholder:"NAME"`
}

// Help is shown below the flags.
func (migrateCmd) Help() string {
	return `Applies the missing migrations, including River's. It refuses a database other than the one that
the configuration or DATABASE_URL gives to the service. The embedded database needs no URL.

The objects belong to the role countersign_owner, which cannot log in (docs/reference/database.md).
The login that migrates owns the database and may create roles. If it lacks a privilege, migrate
changes nothing and prints the SQL for an administrator.

  psql -U postgres -c "CREATE ROLE migrator LOGIN CREATEROLE PASSWORD '…'"
  psql -U postgres -c "CREATE DATABASE countersign OWNER migrator"
  export MIGRATE_DATABASE_URL='postgres://migrator@db/countersign?sslmode=verify-full'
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
	in, err := c.configured(env)
	if err != nil {
		return err
	}
	defer in.close()
	if c.DatabaseURL = cmp.Or(c.DatabaseURL, env.getenv("MIGRATE_DATABASE_URL"), in.url); c.DatabaseURL == "" {
		return usageError{errors.New("give --database-url, or set MIGRATE_DATABASE_URL or DATABASE_URL")}
	}
	return c.migrate(env, in)
}

func (c migrateCmd) migrate(env environment, in *installation) error {
	if err := c.checkSame(env, in); err != nil {
		return err
	}
	if in.config != nil {
		if err := service.CheckNotEmptied(env.ctx, in.config, c.DatabaseURL); err != nil {
			return err
		}
	}
	from, to, err := pg.Migrate(env.ctx, c.DatabaseURL)
	asService := in.dir == "" && c.DatabaseURL == in.url
	if asService && errors.Is(err, pgadmin.ErrCannotMigrate) {
		address, _ := backup.ParseAddress(in.url) // Migrate has connected to it
		if c.DatabaseURL = askAdministrator(env, address.Database()); c.DatabaseURL != "" {
			return c.migrate(env, in)
		}
		return fmt.Errorf("this is the service's login: %w. Otherwise:\n%w", backup.ErrPrivileges, err)
	}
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
	return c.restrictAccess(env, from == 0, in.dir == "")
}

// configured finds the service's database. Its URL is "" if that is not known. A job that only migrates need not have the
// service's secrets, so DATABASE_URL stands in for a configuration that does not load.
func (c migrateCmd) configured(env environment) (*installation, error) {
	path, err := c.path(env)
	if err != nil && c.DatabaseURL != "" {
		return &installation{}, nil // without a configuration, the flag overrides the environment
	}
	fallback := &installation{url: env.getenv("DATABASE_URL")}
	if err != nil {
		return fallback, nil //nolint:nilerr // the configuration is optional
	}
	in, err := c.openOrCreate(env)
	switch {
	case err == nil:
		return in, nil
	case fallback.url != "" || errors.Is(err, service.ErrNoDatabase):
		return fallback, nil
	case cmp.Or(c.DatabaseURL, env.getenv("MIGRATE_DATABASE_URL")) != "" && !service.IsInitFolder(path):
		_, _ = fmt.Fprintln(env.stderr, "warning: the configuration does not load here, so the database is not compared with the service's")
		return fallback, nil
	}
	return nil, err
}

// checkSame refuses to migrate another database than the service's. Before the service's login can connect, it compares names.
func (c migrateCmd) checkSame(env environment, in *installation) error {
	if in.url == "" || in.url == c.DatabaseURL {
		return nil
	}
	given, err := backup.ParseAddress(c.DatabaseURL)
	if err != nil {
		return err
	}
	configured, err := backup.ParseAddress(in.url)
	if err != nil {
		return err
	}
	same, err := backup.Same(env.ctx, given, configured)
	switch {
	case same || err != nil && given.Database() == configured.Database():
		return nil
	case in.dir != "":
		return usageError{fmt.Errorf("the URL leads to %s, but the service uses the embedded database. Nothing was changed. "+
			"Unset MIGRATE_DATABASE_URL, and leave out --database-url", given)}
	}
	return usageError{fmt.Errorf("the URL leads to %s, but the service uses %s. Nothing was changed. "+
		"Name that server and database in MIGRATE_DATABASE_URL or --database-url, as in postgres://admin@host/%s", given, configured, configured.Database())}
}

// restrictAccess keeps the logins of other installations out of the database. In an external one, it lets the service's
// login take backups.
func (c migrateCmd) restrictAccess(env environment, fresh, external bool) error {
	conn, err := pgadmin.Connect(env.ctx, c.DatabaseURL)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	defer conn.Close(env.ctx) //nolint:errcheck // the work is done
	// Concurrent grants on one database fail, so take the migration lock again. Closing releases it.
	if _, err := conn.Exec(env.ctx, pgadmin.NoTimeouts+`; SET lock_timeout = 0; SELECT pg_advisory_lock(hashtextextended('countersign/migrate', 0))`); err != nil {
		return fmt.Errorf("wait for other migrations: %w", err)
	}
	messages, err := pgadmin.Restrict(env.ctx, conn, c.Login, fresh)
	for _, message := range messages {
		_, _ = fmt.Fprintln(env.stderr, message)
	}
	if err != nil || !external {
		return err
	}
	return pgadmin.AllowBackups(env.ctx, conn)
}
