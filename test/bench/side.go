package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/policy"
	"countersign/test/harness"
)

// side is one build in one trial, with its own Postgres and peers.
type side struct {
	options
	name, dir string
	postgres  *embedded.Database
	standby   *embedded.Database // may be nil
	db        *pgx.Conn
	proxy     *dbtest.Proxy // may be nil
	peers     *peers
	service   harness.Server
	key       string // the caller's API key
	workers   bool
	emptySize float64 // of the database before the load, in bytes
	completed int     // calls or tickets, in all turns
}

// start starts Postgres and the service. Call stop even if it fails.
func (s *side) start(ctx context.Context, binary string, t trial) (err error) {
	if s.dir, err = harness.TempDir("bench"); err != nil {
		return err
	}
	if err := s.startPostgres(ctx, binary); err != nil {
		return err
	}
	if t.standby {
		if err := s.startStandby(ctx); err != nil {
			return err
		}
	}
	if s.peers, err = newPeers(cmp.Or(t.people, approvers)); err != nil {
		return err
	}
	addr, err := harness.FreeAddress(ctx)
	if err != nil {
		return err
	}
	var hash string
	if s.key, hash, err = policy.NewKey(); err != nil {
		return err
	}
	database, err := s.databaseURL(ctx, t)
	if err != nil {
		return err
	}
	yaml, env := s.peers.configuration(addr, hash)
	if !t.noSlack {
		yaml = slackSection(s.peers.slack.URL) + yaml
	}
	if err := os.WriteFile(s.configFile(), []byte(yaml+t.rule), 0o600); err != nil {
		return err
	}
	s.service = harness.Server{
		Name: "the service", Addr: addr, Binary: binary, Log: os.Stderr,
		Args: []string{"serve", "--config", s.configFile(), "--log-level", "warn"}, Env: append(env, "DATABASE_URL="+database),
	}
	if s.workers = t.workers; !t.workers {
		s.service.Args = append(s.service.Args, "--no-workers")
	}
	if s.profile != "" {
		s.service.Args = append(s.service.Args, "--cpu-profile", filepath.Join(s.profile, s.name+".pprof"))
	}
	if !s.verbose {
		if s.service.Log, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0); err != nil {
			return err
		}
	}
	if err := s.service.Start(ctx); err != nil {
		return fmt.Errorf("%w (-v shows its log)", err)
	}
	return s.db.QueryRow(ctx, sizeSQL).Scan(&s.emptySize)
}

// databaseURL returns the service's URL of its database. It starts the proxy, if the trial has one.
func (s *side) databaseURL(ctx context.Context, t trial) (string, error) {
	if !t.proxied {
		return s.postgres.URL.Reveal(), nil
	}
	address, err := url.Parse(s.postgres.URL.Reveal())
	if err != nil {
		return "", err
	}
	if s.proxy, err = dbtest.NewProxy(ctx, address.Host); err != nil {
		return "", err
	}
	s.proxy.Delay, address.Host = t.delay, s.proxy.Addr
	return address.String(), nil
}

func (s *side) startPostgres(ctx context.Context, binary string) (err error) {
	config := harness.PostgresConfig(s.postgresDir())
	if s.profile != "" {
		if err := os.MkdirAll(s.profile, 0o755); err != nil {
			return err
		}
		config.Preload = "pg_stat_statements"
	}
	if s.postgres, err = embedded.Start(ctx, config); err != nil {
		return err
	}
	if err := harness.Migrate(ctx, binary, s.postgres.URL.Reveal()); err != nil {
		return err
	}
	if s.db, err = pgx.Connect(ctx, s.postgres.URL.Reveal()); err != nil || s.profile == "" {
		return err
	}
	for _, sql := range []string{
		`CREATE EXTENSION pg_stat_statements`, `ALTER SYSTEM SET pg_stat_statements.track_planning = on`,
		`SELECT pg_reload_conf(), pg_stat_statements_reset()`,
	} {
		if _, err := s.db.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

func (s *side) configFile() string { return filepath.Join(s.dir, "bench.yaml") }

func (s *side) postgresDir() string { return filepath.Join(s.dir, "data") }

func (s *side) stop() (err error) {
	ctx := context.Background()
	if s.service.Running() && s.profile != "" {
		err = errors.Join(s.service.Drain(ctx), s.writeStatements(ctx))
	}
	s.service.Kill()
	if s.db != nil {
		s.db.Close(ctx)
	}
	for _, server := range []*embedded.Database{s.postgres, s.standby} {
		if server != nil {
			err = errors.Join(err, server.Stop(ctx))
		}
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// probe runs a load, and adds the CPU time for each call or ticket to its figures.
func (s *side) probe(l load) probe {
	return func(ctx context.Context, label string) (figures, error) {
		service, postgres := s.cpu()
		got, completed, err := l(ctx, label)
		if err != nil {
			return nil, err
		}
		serviceAfter, postgresAfter := s.cpu()
		got[serviceCPU] = (serviceAfter - service).Seconds() * 1000 / float64(completed)
		got[postgresCPU] = (postgresAfter - postgres).Seconds() * 1000 / float64(completed)
		s.completed += completed
		return got, nil
	}
}

// cpu returns the CPU time used so far. That of Postgres includes its finished backends.
func (s *side) cpu() (service, postgres time.Duration) {
	pid, _ := harness.PostmasterPID(s.postgresDir())
	for _, p := range harness.Family(pid) {
		postgres += p.CPU
	}
	return harness.Stat(s.service.Process().Pid).CPU, postgres
}

// sizeSQL adds up the tables with their indexes and dead rows. It leaves out the queue of the audit log, whose space is
// reused.
const sizeSQL = `SELECT sum(pg_total_relation_size(oid))::float8 FROM pg_class
	WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND relname <> 'audit_pending'`

// storedPerCall waits until the audit log has all events, and returns how many KB the database grew for each call.
func (s *side) storedPerCall(ctx context.Context) (size float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = harness.Until(ctx, func() (logged bool, err error) {
		err = s.db.QueryRow(ctx, `SELECT NOT EXISTS (SELECT FROM audit_pending)`).Scan(&logged)
		return logged || !s.workers, err
	})
	if err == nil {
		err = s.db.QueryRow(ctx, sizeSQL).Scan(&size)
	}
	return (size - s.emptySize) / float64(s.completed) / 1000, err
}

// writeStatements lists the statements with their executions, their plans and their time for each call or ticket. A busy machine
// inflates that time, but not that of the fastest execution.
func (s *side) writeStatements(ctx context.Context) error {
	var text string
	err := s.db.QueryRow(ctx, `SELECT string_agg(format(E'%6s calls %5s µs, fastest %4s; %5s plans %4s µs  %s\n', round(calls / $1::numeric, 2),
		round(total_exec_time * 1000 / $1), round(min_exec_time * 1000), round(plans / $1::numeric, 2), round(total_plan_time * 1000 / $1),
		regexp_replace(query, '\s+', ' ', 'g')), '' ORDER BY total_exec_time + total_plan_time DESC) FROM pg_stat_statements WHERE calls > 1`, max(s.completed, 1)).Scan(&text)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.profile, s.name+".txt"), []byte(text), 0o644)
}
