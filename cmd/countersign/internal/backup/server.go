// Package backup copies a database to a file and back, with pg_dump and pg_restore.
package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pgadmin"
)

const connectTimeout = 30 * time.Second

// Address is a database with a login for it.
type Address struct {
	config *pgx.ConnConfig
	raw    string
}

// ParseAddress parses a Postgres URL, or key=value settings.
func ParseAddress(raw string) (Address, error) {
	config, err := pgadmin.ParseURL(raw)
	if err != nil {
		return Address{}, err
	}
	config.Database, config.ConnectTimeout = cmp.Or(config.Database, config.User), cmp.Or(config.ConnectTimeout, connectTimeout)
	return Address{config: config, raw: config.ConnString()}, nil
}

// Database returns the database's name.
func (a Address) Database() string { return a.config.Database }

// String names the database and its server, without the login.
func (a Address) String() string {
	return fmt.Sprintf("the database %s on %s:%d", a.config.Database, a.config.Host, a.config.Port)
}

// in returns the same login for another database of the server.
func (a Address) in(database string) Address {
	a.config = a.config.Copy()
	a.config.Database = database
	return a
}

// sessionSQL turns off the operator's timeouts, because a session waits for pg_dump and pg_restore. It also overrides the
// settings that change how names and text are written.
const sessionSQL = `SET client_encoding = 'UTF8'; SET standard_conforming_strings = on; SET quote_all_identifiers = off; SET search_path = public; ` +
	pgadmin.NoTimeouts + "; " + pgadmin.DurableCommits

func (a Address) connect(ctx context.Context) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, a.config)
	if err != nil {
		return nil, fmt.Errorf("connect to the database: %w", err)
	}
	if _, err = conn.Exec(ctx, sessionSQL); err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return conn, nil
}

// Same reports whether two addresses lead to one database. Names cannot tell, because a pooler has its own host and can
// rename a database. An advisory lock can: it is visible only within its database.
func Same(ctx context.Context, a, b Address) (same bool, err error) {
	key := rand.Int64() //nolint:gosec // not a secret
	for _, address := range []Address{a, b} {
		conn, err := address.connect(ctx)
		if err != nil {
			return false, err
		}
		defer conn.Close(ctx) //nolint:errcheck // ends the transaction and its lock
		tx, err := conn.Begin(ctx)
		if err != nil {
			return false, err
		}
		if err := tx.QueryRow(ctx, `SELECT NOT pg_try_advisory_xact_lock($1)`, pgx.QueryExecModeSimpleProtocol, key).Scan(&same); err != nil {
			return false, err
		}
	}
	return same, nil
}

// administer returns admin's login for the service's database. admin may name that database, or the one that init used.
func administer(ctx context.Context, admin, service Address) (Address, error) {
	same, err := Same(ctx, admin, service)
	if !same && admin.Database() != service.Database() {
		admin = admin.in(service.Database())
		same, err = Same(ctx, admin, service)
	}
	if err == nil && !same {
		err = fmt.Errorf("MIGRATE_DATABASE_URL leads to %s, but the service uses %s. Give an administrator of the service's server", admin, service)
	}
	return admin, err
}

// libpqSettings are the settings that pg_dump gets as they are written.
var libpqSettings = []string{
	"sslmode", "sslcert", "sslkey", "sslrootcert", "sslcrl", "sslsni", "sslnegotiation", "target_session_attrs", "channel_binding", "options",
}

// environ describes the address to libpq. Other users can read a command line, but not an environment.
func (a Address) environ() []string {
	c := a.config
	var hosts, ports []string
	var verified *tls.Config
	for _, attempt := range pgadmin.Attempts(&c.Config) {
		if n, port := len(hosts), strconv.Itoa(int(attempt.Port)); n == 0 || hosts[n-1] != attempt.Host || ports[n-1] != port {
			hosts, ports = append(hosts, attempt.Host), append(ports, port)
		}
		if secure := attempt.TLSConfig; secure != nil && (!secure.InsecureSkipVerify || secure.VerifyPeerCertificate != nil) { // verify-ca has its own check
			verified = secure
		}
	}
	env := []string{
		"PGHOST=" + strings.Join(hosts, ","), "PGPORT=" + strings.Join(ports, ","), "PGDATABASE=" + c.Database,
		"PGUSER=" + c.User, "PGPASSWORD=" + c.Password, "PGCONNECT_TIMEOUT=" + strconv.Itoa(int(c.ConnectTimeout.Seconds())),
	}
	settings := pgadmin.URLSettings(a.raw)
	if verified != nil { // libpq has one mode for all hosts, so it gets the strictest
		settings["sslmode"] = cmp.Or(settings["sslmode"], "verify-full")
		if !pgadmin.HasOwnCA(verified) { // libpq does not read the system's CAs by default
			settings["sslmode"], settings["sslrootcert"] = "verify-full", systemRoots()
		}
	}
	for _, name := range libpqSettings {
		if value := settings[name]; value != "" {
			env = append(env, "PG"+strings.ToUpper(strings.ReplaceAll(name, "_", ""))+"="+value)
		}
	}
	return env
}

// systemRoots returns the file with the system's CAs. Only libpq 16 and newer know the word "system" for it.
func systemRoots() string {
	for _, file := range []string{os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"} {
		if _, err := os.Stat(file); err == nil { //nolint:gosec // the operator's own setting
			return file
		}
	}
	return "system"
}

// tools is a directory with pg_dump and pg_restore.
type tools struct {
	dir   string
	major int
}

var toolVersion = regexp.MustCompile(`\(PostgreSQL\) (\d+)`)

// findTools lists the installed tools of at least a major version, oldest first. program is the one that the caller needs
// besides pg_restore.
func (d Database) findTools(ctx context.Context, program string, major int) ([]tools, error) {
	var found []tools
	for _, dir := range d.ProgramDirs {
		if _, err := os.Stat(filepath.Join(dir, "pg_restore")); err != nil || !filepath.IsAbs(dir) {
			continue
		}
		t := tools{dir: dir}
		var out bytes.Buffer
		_ = t.run(ctx, nil, nil, &out, program, "--version") // a broken one prints no version
		if m := toolVersion.FindStringSubmatch(out.String()); m != nil {
			if t.major, _ = strconv.Atoi(m[1]); t.major >= major {
				found = append(found, t)
			}
		}
	}
	if len(found) == 0 {
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("%s of Postgres %d or newer was not found. "+
			"Install it (apt-get install postgresql-client-%[2]d, or brew install postgresql@%[2]d), or add its directory to PATH",
			strings.Join(slices.Compact([]string{program, "pg_restore"}), " with "), major))
	}
	slices.SortStableFunc(found, func(a, b tools) int { return cmp.Compare(a.major, b.major) })
	return found, nil
}

// run runs a program. Its error has what the program printed.
func (t tools) run(ctx context.Context, env []string, stdin io.Reader, stdout io.Writer, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(t.dir, program), args...) //nolint:gosec // an installed program of Postgres
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "PGSERVICE=") || strings.HasPrefix(v, "PGHOSTADDR=") // they would override env
	}), env...)
	cmd.Env = append(cmd.Env, "LC_ALL=C") // its messages are quoted in English ones
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	if err := cmd.Run(); err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("%s failed (%w): %.1000s", program, err, strings.Join(strings.Fields(stderr.String()), " ")))
	}
	return nil
}
