package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/test/harness"
)

// patroniConfig is one member's configuration, with the manual's settings for synchronous replication. Its timers are the
// shortest that Patroni documents.
const patroniConfig = `scope: crash
name: %s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
etcd3: {host: "%s"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, synchronous_mode: true, synchronous_mode_strict: true,
    postgresql: {use_pg_rewind: true, parameters: {max_connections: 200}}}
  initdb: [{encoding: UTF8}, {locale: C}, no-sync]
  pg_hba: ["host all all 127.0.0.1/32 scram-sha-256", "host replication all 127.0.0.1/32 scram-sha-256"]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  data_dir: %[5]s/data
  pgpass: %[5]s/pgpass
  bin_dir: %s
  basebackup: {checkpoint: fast}
  parameters: {unix_socket_directories: ""}
  authentication: {superuser: {username: postgres, password: of-the-test}, replication: {username: replicator, password: of-the-test}}
`

// patroni is two members under Patroni, and their etcd.
type patroni struct {
	root    string // where scripts/ensure-patroni has unpacked the programs
	etcd    *harness.Server
	members []*member
}

// member is a Patroni process. Its Addr is that of the REST API.
type member struct {
	harness.Server
	postgres string
}

func patroniFaults() []fault {
	return []fault{
		{name: "patroni: switchover", recorded: true, during: underPatroni((*patroni).switchOver)},
		{name: "patroni: failover after the primary's machine dies", recorded: true, during: underPatroni((*patroni).failOver)},
	}
}

func underPatroni(change func(p *patroni, ctx context.Context, from, to *member) error) func(context.Context, *campaign) error {
	return func(ctx context.Context, c *campaign) error {
		p := c.postgres.patroni
		primary, standby, err := p.awaitSynchronous(ctx)
		if err != nil {
			return err
		}
		return c.whileCallsStart(ctx, func() error {
			if err := change(p, ctx, primary, standby); err != nil {
				return err
			}
			err := harness.Until(ctx, func() (bool, error) { return standby.is("primary") && primary.is("synchronous"), nil })
			if err != nil {
				return fmt.Errorf("the members did not change roles: %w", err)
			}
			return errors.Join(c.awaitRecovery(ctx), c.requireSafeFailover(ctx))
		})
	}
}

// requireSafeFailover requires that doctor recognises the manual's settings.
func (c *campaign) requireSafeFailover(ctx context.Context) error {
	out, err := harness.Output(ctx, "", c.replicas[0].Env, c.binary, "doctor", "--config", c.peers.config, "--only", "database")
	if err == nil && !strings.Contains(out, "a failover loses no commits") {
		err = fmt.Errorf("doctor does not say that a failover is safe:\n%s", out)
	}
	return err
}

func (p *patroni) switchOver(_ context.Context, from, to *member) error {
	body := fmt.Sprintf(`{"leader": %q, "candidate": %q}`, from.Name, to.Name)
	resp, err := http.Post("http://"+from.Addr+"/switchover", "application/json", strings.NewReader(body))
	if err != nil {
		return err
	}
	return resp.Body.Close() // the roles show whether it worked; the API may give up waiting first
}

// failOver kills Patroni and Postgres of the primary. It starts them again after the promotion, because strict mode
// commits nothing without a standby.
func (p *patroni) failOver(ctx context.Context, from, to *member) error {
	from.kill()
	if err := harness.Until(ctx, func() (bool, error) { return to.is("primary"), nil }); err != nil {
		return fmt.Errorf("no promotion: %w", err)
	}
	return from.Launch()
}

// is reports whether a member has a role, by Patroni's health check of that name.
func (m *member) is(role string) bool {
	resp, err := quickClient.Get("http://" + m.Addr + "/" + role)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// kill ends the member as a power cut does. Postgres is not a child of Patroni.
func (m *member) kill() {
	m.Kill()
	var pid int
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(m.Args[1]), "data", "postmaster.pid")) // missing if Postgres has stopped
	if _, err := fmt.Sscan(string(text), &pid); err == nil && pid > 0 {
		signalAll(harness.Family(pid), syscall.SIGKILL)
	}
}

func (p *patroni) awaitSynchronous(ctx context.Context) (primary, standby *member, err error) {
	primary, standby = p.members[0], p.members[1]
	err = harness.Until(ctx, func() (bool, error) {
		if !primary.Running() || !standby.Running() {
			return false, fmt.Errorf("a member has exited, see %s", primary.Log.Name())
		}
		primary, standby = standby, primary
		return primary.is("primary") && standby.is("synchronous"), nil
	})
	return primary, standby, err
}

// owner returns the superuser's URL for whichever member is the primary.
func (p *patroni) owner() string {
	return "postgres://postgres:of-the-test@" + p.members[0].postgres + "," + p.members[1].postgres + "/postgres?sslmode=disable&target_session_attrs=read-write"
}

func (p *patroni) stop() {
	for _, m := range p.members {
		m.kill()
	}
	p.members = nil
	if p.etcd != nil {
		p.etcd.Kill()
	}
}

// startPatroni starts a cluster and migrates its database. The caller must stop the result, even after an error.
func startPatroni(ctx context.Context, dir, root string) (*postgres, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	p := &patroni{root: root}
	server := &postgres{patroni: p}
	if err := p.start(ctx, dir); err != nil {
		return server, fmt.Errorf("start Patroni: %w", err)
	}
	if _, _, err := pg.Migrate(ctx, p.owner()); err != nil {
		return server, err
	}
	var err error
	server.login, err = pg.ServiceLogin(ctx, p.owner())
	return server, err
}

func (p *patroni) start(ctx context.Context, dir string) (err error) {
	var addresses [6]string
	for i := range addresses {
		if addresses[i], err = harness.FreeAddress(ctx); err != nil {
			return err
		}
	}
	log, err := os.Create(filepath.Join(dir, "patroni.log"))
	if err != nil {
		return err
	}
	clients, peers := "http://"+addresses[0], "http://"+addresses[1]
	p.etcd = &harness.Server{Name: "etcd", Binary: filepath.Join(p.root, "usr/bin/etcd"), Log: log, Env: []string{"PATH=/usr/bin"}, Args: []string{
		"--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers,
	}}
	if err := p.etcd.Launch(); err != nil {
		return err
	}
	programs, err := serverPrograms()
	if err != nil {
		return err
	}
	for i, name := range []string{"one", "two"} {
		home := filepath.Join(dir, name)
		config := filepath.Join(home, "patroni.yaml")
		m := &member{postgres: addresses[2+i], Server: harness.Server{
			Name: name, Addr: addresses[4+i], Binary: "/usr/bin/python3", Args: []string{filepath.Join(p.root, "usr/bin/patroni"), config}, Log: log,
			Env: []string{"PATH=/usr/bin:/bin", "HOME=" + home, "PYTHONPATH=" + filepath.Join(p.root, "usr/lib/python3/dist-packages")},
		}}
		p.members = append(p.members, m)
		text := fmt.Sprintf(patroniConfig, name, m.Addr, addresses[0], m.postgres, home, programs)
		if err := errors.Join(os.Mkdir(home, 0o700), os.WriteFile(config, []byte(text), 0o600), m.Launch()); err != nil {
			return err
		}
	}
	_, _, err = p.awaitSynchronous(ctx)
	return err
}

// serverPrograms returns the directory of an installed Postgres.
func serverPrograms() (string, error) {
	for _, dir := range embedded.ProgramDirs(os.Getenv) {
		if _, err := exec.LookPath(filepath.Join(dir, "pg_rewind")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no Postgres with pg_rewind is installed")
}
