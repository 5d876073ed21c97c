package main

import (
	"context"
	"crypto/rand"
	"net/url"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"countersign/db/embedded"
	"countersign/test/harness"
)

// database is a private Postgres with the logins that the release tells an operator to create.
type database struct {
	postgres *embedded.Database
	password string
}

// newDatabase starts Postgres in dir and has the release create the schema.
func newDatabase(ctx context.Context, dir string, b *builds) (*database, error) {
	d, err := newEmptyDatabase(ctx, dir)
	if err != nil {
		return nil, err
	}
	if err := d.initialize(ctx, b); err != nil {
		d.stop()
		return nil, err
	}
	return d, nil
}

// newEmptyDatabase starts Postgres in dir, with a database that the login migrator owns.
func newEmptyDatabase(ctx context.Context, dir string) (*database, error) {
	postgres, err := embedded.Start(ctx, harness.PostgresConfig(filepath.Join(dir, "postgres")))
	if err != nil {
		return nil, err
	}
	d := &database{postgres: postgres, password: rand.Text()}
	for _, statement := range []string{
		"CREATE ROLE migrator CREATEROLE LOGIN PASSWORD '" + d.password + "'",
		"CREATE DATABASE compat OWNER migrator",
	} {
		if _, err := query(ctx, d.postgres.URL.Reveal(), statement); err != nil {
			d.stop()
			return nil, err
		}
	}
	return d, nil
}

func (d *database) addLogin(ctx context.Context, name, roles string) error {
	_, err := query(ctx, d.url("migrator"), "CREATE ROLE "+name+" LOGIN PASSWORD '"+d.password+"' IN ROLE "+roles)
	return err
}

func (d *database) initialize(ctx context.Context, b *builds) error {
	if err := d.migrate(ctx, b.released); err != nil {
		return err
	}
	if err := d.addLogin(ctx, "gate", "countersign_app, countersign_integrator, countersign_signer"); err != nil {
		return err
	}
	if err := d.addLogin(ctx, "auditor", "countersign_auditor"); err != nil {
		return err
	}
	if !b.release.AtLeast("0.2.0") { // it lets every login connect
		return nil
	}
	return d.migrate(ctx, b.released, "--login", "gate", "--login", "auditor")
}

func (d *database) migrate(ctx context.Context, with build, flags ...string) error {
	return harness.Migrate(ctx, with.binary, d.url("migrator"), flags...)
}

func (d *database) url(login string) string {
	u, _ := url.Parse(d.postgres.URL.Reveal()) // Postgres was started with it
	u.User, u.Path = url.UserPassword(login, d.password), "/compat"
	return u.String()
}

func (d *database) stop() { _ = d.postgres.Stop(context.Background()) }

// query runs a statement and returns its one text column.
func query(ctx context.Context, databaseURL, sql string) ([]string, error) {
	conn, err := pgx.Connect(ctx, databaseURL)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, sql) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
