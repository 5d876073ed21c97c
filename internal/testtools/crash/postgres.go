package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	toxiproxy "github.com/Shopify/toxiproxy/v2"
	"github.com/jackc/pgx/v5"

	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/internal/testtools/harness"
)

// postgres is a durable one that can be killed. The replicas reach it through a proxy, which stays where
// it is whatever port the server has after its next start.
type postgres struct {
	dir   string
	db    *embedded.Database
	proxy *dbtest.Proxy
	// toxiproxy stands before proxy.
	toxiproxy *toxiproxy.Proxy
	// login is as whom the service logs in, through the proxy; direct the same past it.
	login, direct string
	// standby follows it until it takes over; nil: there is none.
	standby *postgres
}

func postgresDir(dir string) string { return filepath.Join(dir, "postgres") }

func startPostgres(ctx context.Context, dir string, migrate func(ctx context.Context, owner string) error) (*postgres, error) {
	p := &postgres{dir: postgresDir(dir)}
	if err := p.start(ctx); err != nil {
		return nil, err
	}
	if err := migrate(ctx, p.owner()); err != nil {
		return p, err
	}
	var err error
	if p.direct, err = db.ServiceLogin(ctx, p.owner()); err != nil {
		return p, err
	}
	if p.proxy, err = dbtest.NewProxy(ctx, hostOf(p.direct)); err != nil {
		return p, err
	}
	if p.toxiproxy, err = startToxiproxy(p.proxy.Addr); err != nil {
		return p, err
	}
	p.login = strings.Replace(p.direct, hostOf(p.direct), p.toxiproxy.Listen, 1)
	return p, nil
}

func hostOf(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	return u.Host
}

// start brings the server up on the data that there is.
func (p *postgres) start(ctx context.Context) (err error) {
	if p.db, err = embedded.Start(ctx, harness.PostgresConfig(p.dir)); err != nil {
		return fmt.Errorf("start postgres: %w", err)
	}
	if p.proxy != nil {
		p.proxy.LeadTo(hostOf(p.owner()))
	}
	return nil
}

// follow starts a standby that has whatever is committed before anybody hears of it.
func (p *postgres) follow(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp(filepath.Dir(p.dir), "postgres-")
	if err != nil {
		return err
	}
	p.standby = &postgres{dir: dir}
	if p.standby.db, err = dbtest.StartStandby(ctx, p.db, harness.PostgresConfig(dir)); err != nil {
		return err
	}
	conn, err := pgx.Connect(ctx, p.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, statement := range []string{`ALTER SYSTEM SET synchronous_standby_names = '*'`, `SELECT pg_reload_conf()`} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return harness.Until(ctx, func() (together bool, err error) {
		err = conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`).Scan(&together)
		return together, err
	})
}

// failOver kills the server and has its standby take over.
func (p *postgres) failOver(ctx context.Context) error {
	if err := p.crash(ctx); err != nil {
		return err
	}
	conn, err := pgx.Connect(ctx, p.standby.owner())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, `SELECT pg_promote()`); err != nil {
		return err
	}
	p.dir, p.db, p.standby = p.standby.dir, p.standby.db, nil
	p.proxy.LeadTo(hostOf(p.owner()))
	return nil
}

// owner is the URL of the owner, past the proxy.
func (p *postgres) owner() string { return p.db.URL.Reveal() }

// crash kills the server with SIGKILL, all at once, and waits until it is gone.
func (p *postgres) crash(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(p.dir, "pg*", "data", "postmaster.pid"))
	if err != nil || len(files) != 1 {
		return fmt.Errorf("find the process of postgres: %d files, %w", len(files), err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		return err
	}
	first, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(first)
	if err != nil {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return err
	}
	select {
	case <-p.db.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	p.end() // lets go of the directory
	return nil
}

func (p *postgres) stop() {
	if p.standby != nil {
		p.standby.end()
	}
	p.end()
}

func (p *postgres) end() {
	if p.db == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = p.db.Stop(ctx) // after a crash it says that there was one
}
