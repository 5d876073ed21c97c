package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/db/pgadmin"
)

// database is the external database to create, and the service's login for it.
type database struct {
	admin                 *url.URL
	name, login, password string
	suffix                string // what a pooler needs after the login's name
	ca                    string // the server's own CA in PEM, or ""
	exists                bool   // an empty database has this name already
	// Pool is the size of a pooler's pool that is too small for the default limit, or 0.
	Pool int
}

var databaseName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,49}$`)

var errBadDatabaseName = errors.New("a database name has up to 50 lower-case letters, digits and underscores, and begins with a letter")

// errInUse means that another installation has the database's name.
var errInUse = errors.New("already in use")

func (in *installation) chooseDatabase(ctx context.Context) error {
	return in.questions.repeat(ctx, func() error {
		raw, err := in.secret(ctx, "Postgres administrator's URL (empty for the embedded Postgres)", "MIGRATE_DATABASE_URL")
		if err != nil || raw == "" {
			return err
		}
		admin, err := url.Parse(raw)
		if err != nil || (admin.Scheme != "postgres" && admin.Scheme != "postgresql") {
			return errors.New("the administrator's URL is not a Postgres URL. Write postgres://user:password@host:5432/postgres, and percent-encode the password")
		}
		if _, err := pgadmin.CleanURL(admin.String()); err != nil {
			return fmt.Errorf("the administrator's URL is %w", err)
		}
		use := func() error { return in.useDatabase(ctx, admin) }
		err = use()
		if in.questions != nil && errors.Is(err, errInUse) {
			return in.chooseDatabaseName(ctx, use)
		}
		return err
	})
}

// chooseDatabaseName asks until a name is free. Any other error of use is about the URL, so it is returned.
func (in *installation) chooseDatabaseName(ctx context.Context, use func() error) (other error) {
	err := in.questions.ask(ctx, "The database's name is in use. Another name", &in.DatabaseName, func() error {
		other = use()
		if errors.Is(other, errInUse) || errors.Is(other, errBadDatabaseName) {
			return other
		}
		return nil
	})
	return cmp.Or(err, other)
}

// useDatabase selects the database, if the administrator can create it.
func (in *installation) useDatabase(ctx context.Context, admin *url.URL) error {
	if !databaseName.MatchString(in.DatabaseName) {
		return errBadDatabaseName
	}
	d := &database{admin: admin, name: in.DatabaseName, login: in.DatabaseName + "_gate", password: rand.Text()}
	if err := d.checkUnused(ctx); err != nil {
		return err
	}
	if in.questions != nil { // create reports this too, but by then the other answers would be lost
		if err := d.checkPrivileges(ctx); err != nil {
			return err
		}
	}
	if err := d.checkPooler(ctx); err != nil {
		return err
	}
	address, err := d.serviceURL(in.Getenv)
	if err == nil {
		in.Database, in.env["DATABASE_URL"] = d, address
	}
	return err
}

const (
	// usualPool is the pool for which the default limit is made. supabasePool is that of a small Supabase project.
	usualPool, supabasePool = 20, 15
	// spareConnections stay free for a command, or for a check of dead connections.
	spareConnections = 5
)

// checkPooler refuses a pooler in the wrong mode, and measures its pool. It assumes the pool of Supabase's pooler, which
// the login's suffix identifies.
func (d *database) checkPooler(ctx context.Context) error {
	config, err := pgadmin.ConnConfig(d.admin.String())
	if err != nil {
		return err
	}
	supply, err := pgadmin.QuerySupply(ctx, config)
	if err != nil {
		return fmt.Errorf("check the administrator's connection: %s", pgadmin.ExplainError(err))
	}
	if d.suffix != "" {
		d.Pool = supabasePool
	} else if supply.Pooled {
		if served := pgadmin.MeasurePool(ctx, config, usualPool); served < usualPool {
			d.Pool = served
		}
	}
	return nil
}

// MaxConnections returns the limit that fits the pool.
func (d *database) MaxConnections() int { return max(d.Pool-spareConnections, pgadmin.Min) }

func (d *database) checkPrivileges(ctx context.Context) error {
	return connect(ctx, d.admin.String(), func(conn *pgx.Conn) error {
		var enough bool
		err := conn.QueryRow(ctx, `SELECT rolsuper OR rolcreaterole AND (rolcreatedb OR $1) FROM pg_roles WHERE rolname = current_user`, d.exists).Scan(&enough)
		if err == nil && !enough {
			return errors.New("the administrator needs CREATEROLE and CREATEDB")
		}
		return err
	})
}

// adminURL returns the new database's URL for the administrator.
func (d *database) adminURL() string { return d.address(nil).String() }

// address returns the new database's URL for a login, or for the administrator if login is nil.
func (d *database) address(login *url.Userinfo) *url.URL {
	u := *d.admin
	query := u.Query()
	query.Del("dbname")
	u.Path, u.RawPath = "/"+d.name, ""
	if login != nil {
		u.User = login
		for _, key := range []string{"user", "password", "passfile", "sslcert", "sslkey", "sslpassword"} {
			query.Del(key)
		}
	}
	u.RawQuery = encodeQuery(query)
	return &u
}

// encodeQuery writes a space as %20, because Postgres takes a + as it is.
func encodeQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

func connect(ctx context.Context, address string, use func(*pgx.Conn) error) error {
	limited, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	conn, err := pgadmin.Connect(limited, address)
	if err != nil {
		return fmt.Errorf("connect as the Postgres administrator: %s", pgadmin.ExplainError(err))
	}
	defer conn.Close(ctx) //nolint:errcheck // the work is done
	return use(conn)
}

// checkUnused refuses a login that exists and a database with tables. New keys could not read an installation's data.
func (d *database) checkUnused(ctx context.Context) error {
	var used bool
	err := connect(ctx, d.admin.String(), func(conn *pgx.Conn) (err error) {
		d.suffix, err = pgadmin.LoginSuffix(ctx, conn)
		if err != nil {
			return err
		}
		return conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1), EXISTS (SELECT FROM pg_roles WHERE rolname = $2)`,
			d.name, d.login).Scan(&d.exists, &used)
	})
	if err == nil && d.exists && !used {
		err = connect(ctx, d.adminURL(), func(conn *pgx.Conn) error {
			return conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_stat_user_tables)`).Scan(&used)
		})
	}
	if err == nil && used {
		return fmt.Errorf("the database %s or the login %s is %w. Choose another name with --database-name", d.name, d.login, errInUse)
	}
	return err
}

// create makes the login and the database, and migrates. A failure drops what this call created, so init can run again.
func (d *database) create(ctx context.Context, out io.Writer) error {
	name, login := pgx.Identifier{d.name}.Sanitize(), pgx.Identifier{d.login}.Sanitize()
	var undo []string
	err := connect(ctx, d.admin.String(), func(conn *pgx.Conn) error {
		createLogin, err := pgadmin.CreateLogin(ctx, conn, d.login, d.password)
		if err == nil {
			_, err = conn.Exec(ctx, createLogin)
		}
		if err != nil {
			return fmt.Errorf("create the login: %w", pgadmin.Needs("CREATEROLE", err))
		}
		undo = []string{`DROP ROLE ` + login}
		if d.exists {
			return nil
		}
		if _, err := conn.Exec(ctx, `CREATE DATABASE `+name); err != nil {
			return fmt.Errorf("create the database: %w", pgadmin.Needs("CREATEDB", err))
		}
		undo = []string{`DROP DATABASE ` + name, `DROP ROLE ` + login}
		return nil
	})
	if err == nil {
		err = d.migrate(ctx, login, out)
	}
	if err != nil {
		ctx := context.WithoutCancel(ctx)
		for _, sql := range undo {
			err = errors.Join(err, connect(ctx, d.admin.String(), func(conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, sql)
				return err
			}))
		}
	}
	return err
}

func (d *database) migrate(ctx context.Context, quotedLogin string, out io.Writer) error {
	if _, _, err := pg.Migrate(ctx, d.adminURL()); err != nil {
		return err
	}
	return connect(ctx, d.adminURL(), func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, pgadmin.DurableCommits); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, `GRANT countersign_app, countersign_integrator, countersign_signer, countersign_shredder TO `+quotedLogin); err != nil {
			return fmt.Errorf("grant the service's roles: %w", err)
		}
		if err := pgadmin.AllowBackups(ctx, conn); err != nil {
			return err
		}
		messages, err := pgadmin.Restrict(ctx, conn, []string{d.login}, true)
		for _, message := range messages {
			_, _ = fmt.Fprintln(out, message)
		}
		return err
	})
}
