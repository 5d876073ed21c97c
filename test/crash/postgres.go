package main

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	toxiproxy "github.com/Shopify/toxiproxy/v2"

	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/test/harness"
)

// postgres is a durable Postgres that can be killed. The replicas reach it through a proxy, whose address survives
// a restart on another port.
type postgres struct {
	dir   string
	db    *embedded.Database
	proxy *dbtest.Proxy
	// toxiproxy is between the replicas and proxy.
	toxiproxy *toxiproxy.Proxy
	// login is the service's URL through the proxies, and direct is the same without them.
	login, direct string
	// standby is its synchronous standby, or nil.
	standby *postgres
	// killed is the server that was killed last. Its process id may have been reused.
	killed *embedded.Database
	// point names the target of the next point-in-time recovery.
	point string
	// patroni is set if Patroni runs the servers. Of the other fields, only login is set then.
	patroni *patroni
}

func postgresDir(dir string) string { return filepath.Join(dir, "postgres") }

func startPostgres(ctx context.Context, dir string) (*postgres, error) {
	p := &postgres{dir: postgresDir(dir)}
	if err := p.start(ctx); err != nil {
		return nil, err
	}
	if _, _, err := pg.Migrate(ctx, p.owner()); err != nil {
		return p, err
	}
	var err error
	if p.direct, err = pg.ServiceLogin(ctx, p.owner()); err != nil {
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

// start starts the server on the existing data.
func (p *postgres) start(ctx context.Context) (err error) {
	if p.db, err = embedded.Start(ctx, harness.PostgresConfig(p.dir)); err != nil {
		return fmt.Errorf("start postgres: %w", err)
	}
	if p.proxy != nil {
		p.proxy.LeadTo(hostOf(p.owner()))
	}
	return nil
}

// owner returns the owner's URL, without the proxies.
func (p *postgres) owner() string {
	if p.patroni != nil {
		return p.patroni.owner()
	}
	return p.db.URL.Reveal()
}

// kill sends SIGKILL to the server, once.
func (p *postgres) kill() error {
	if p.killed == p.db {
		return nil
	}
	pid, err := harness.PostmasterPID(p.dir)
	if err != nil {
		return err
	}
	p.killed = p.db
	return syscall.Kill(pid, syscall.SIGKILL)
}

// crash kills the server and waits for it to exit.
func (p *postgres) crash(ctx context.Context) error {
	if err := p.kill(); err != nil {
		return err
	}
	select {
	case <-p.db.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	p.end() // releases the directory
	return nil
}

func (p *postgres) stop() {
	if p.patroni != nil {
		p.patroni.stop()
	}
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
	_ = p.db.Stop(ctx) // it returns an error after a crash
}
