package dbtest

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/pg"
	"countersign/migrations"
)

// login is the superuser that tests connect as. Its password is its name.
const login = "countersign_test"

// verifier stores that password with one SCRAM iteration. The usual 4,096 cost 7 ms on each of thousands of connections.
const verifier = "SCRAM-SHA-256$1:Y291bnRlcnNpZ24tdGVzdA==$wRGPaQPOc5Hu/VR4e6OWDCTXVKtKZbJ8WEP9HrSLtsU=:sGWqNr7TAcMJ0DLl3hda8wBoPBTePVW5qR5FD4BjZK0="

// factory creates and drops databases. It keeps its few connections for the whole run.
type factory struct {
	cluster     *url.URL
	pool        *pgxpool.Pool
	reservation *pgx.Conn // see reserveConnections
	template    string
	strategy    string // the STRATEGY clause of CREATE DATABASE
	fingerprint string // the result of fingerprintQuery for a new database
}

var global struct {
	once    sync.Once
	factory *factory
	err     error
}

func sharedFactory(tb testing.TB) *factory {
	tb.Helper()
	dsn := ClusterURL(tb)
	// Not the test's context, because later tests use the factory too.
	global.once.Do(func() { global.factory, global.err = newFactory(context.Background(), dsn) })
	require.NoError(tb, global.err, "prepare databases for tests")
	return global.factory
}

func newFactory(ctx context.Context, dsn string) (*factory, error) {
	cluster, err := url.Parse(dsn)
	if err != nil {
		return nil, fmt.Errorf("parse the cluster's URL: %w", err)
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, fmt.Errorf("parse the cluster's URL: %w", err)
	}
	config.MaxConns = 2
	m := &factory{cluster: cluster}
	if m.reservation, err = reserveConnections(ctx, dsn); err != nil {
		return nil, err
	}
	if m.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, fmt.Errorf("connect to the cluster: %w", err)
	}
	if err := m.prepare(ctx); err != nil {
		m.pool.Close()
		return nil, errors.Join(err, m.reservation.Close(ctx))
	}
	return m, nil
}

// prepare creates the login and the template, unless another package's tests have done so.
func (m *factory) prepare(ctx context.Context) error {
	steps, err := migrationsHash()
	if err != nil {
		return fmt.Errorf("read the migrations: %w", err)
	}
	// The migrations create the partitions of the current month, so last month's template has another schema.
	month := time.Now().UTC().Format("200601") //nolint:forbidigo // the migrations use the real clock
	m.template = "test_template_" + month + "_" + steps
	return m.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		if _, err := conn.Exec(ctx, `SELECT pg_advisory_lock(hashtext('countersign tests'))`); err != nil {
			return fmt.Errorf("lock the template: %w", err)
		}
		defer conn.Exec(ctx, `SELECT pg_advisory_unlock_all()`) //nolint:errcheck // a lost connection has no locks
		// file_copy costs a third of wal_log when checkpoints are free, as they are without fsync.
		if err := conn.QueryRow(ctx, `SELECT CASE WHEN current_setting('fsync') = 'off' AND
			current_setting('server_version_num')::int >= 150000 THEN 'STRATEGY file_copy' ELSE '' END`).Scan(&m.strategy); err != nil {
			return fmt.Errorf("read the settings of the cluster: %w", err)
		}
		if err := m.ensureTemplate(ctx, conn); err != nil {
			return err
		}
		return conn.QueryRow(ctx, `SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = $1`, m.template).Scan(&m.fingerprint)
	})
}

func (m *factory) ensureTemplate(ctx context.Context, conn *pgxpool.Conn) error {
	var exists bool
	if err := conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1 AND datistemplate)`, m.template).Scan(&exists); err != nil || exists {
		return err
	}
	for _, sql := range []string{
		`DO $$ BEGIN CREATE ROLE ` + login + ` SUPERUSER LOGIN PASSWORD '` + verifier + `'; EXCEPTION WHEN duplicate_object THEN END $$`,
		`DROP DATABASE IF EXISTS ` + m.template, // left by an interrupted run
		`CREATE DATABASE ` + m.template + ` OWNER ` + login,
	} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("begin the template: %w", err)
		}
	}
	if _, _, err := pg.Migrate(ctx, m.url(m.template)); err != nil {
		return fmt.Errorf("migrate the template: %w", err)
	}
	fingerprint, err := readFingerprint(ctx, m.url(m.template))
	if err != nil {
		return fmt.Errorf("fingerprint the template: %w", err)
	}
	for _, sql := range []string{`COMMENT ON DATABASE ` + m.template + ` IS '` + fingerprint + `'`, `ALTER DATABASE ` + m.template + ` IS_TEMPLATE true`} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("finish the template: %w", err)
		}
	}
	return nil
}

func readFingerprint(ctx context.Context, dsn string) (value string, err error) {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	return value, conn.QueryRow(ctx, fingerprintQuery).Scan(&value)
}

// migrationsHash covers every migration, so that an edit creates a new template.
func migrationsHash() (string, error) {
	h := sha256.New()
	err := fs.WalkDir(migrations.FS, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := fs.ReadFile(migrations.FS, path)
		_, _ = fmt.Fprintf(h, "%s %d\n%s\n", path, len(b), b)
		return err
	})
	return hex.EncodeToString(h.Sum(nil)[:8]), err
}

func (m *factory) url(name string) string {
	u := *m.cluster
	u.User, u.Path = url.UserPassword(login, login), "/"+name
	return u.String()
}

// clone creates a database from a template, or an empty one if template is "".
func (m *factory) clone(ctx context.Context, template string) (string, error) {
	name := "test_" + strings.ToLower(rand.Text())
	sql := `CREATE DATABASE ` + name + ` OWNER ` + login
	if template != "" {
		sql += ` TEMPLATE ` + template + ` ` + m.strategy
	}
	if _, err := m.pool.Exec(ctx, sql); err != nil {
		return "", fmt.Errorf("create a database: %w", err)
	}
	return m.url(name), nil
}

// drop drops a database and ends its sessions.
func (m *factory) drop(ctx context.Context, dsn string) error {
	u, err := url.Parse(dsn)
	if err != nil {
		return fmt.Errorf("parse the database's URL: %w", err)
	}
	if _, err := m.pool.Exec(ctx, `DROP DATABASE IF EXISTS `+pgx.Identifier{u.Path[1:]}.Sanitize()+` WITH (FORCE)`); err != nil {
		return fmt.Errorf("drop a database: %w", err)
	}
	return nil
}
