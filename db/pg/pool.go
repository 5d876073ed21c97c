package pg

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
	"countersign/db/pgadmin"
	"countersign/internal/deadline"
)

// The Postgres roles that the parts of the service use. They own no objects.
const (
	// AppRole reads and writes tickets and their events.
	AppRole = "countersign_app"
	// IntegratorRole appends events to the Merkle log. It cannot write events.
	IntegratorRole = "countersign_integrator"
	// SignerRole writes checkpoints. It cannot write events or the log.
	SignerRole = "countersign_signer"
)

// PoolConfig configures a connection pool.
type PoolConfig struct {
	// URL is a Postgres connection string. Its login should be a member of countersign_app, but may be the owner or a
	// superuser. Every connection switches to Role.
	URL string
	// Role is the role of every connection; "" means AppRole.
	Role string
	// Standby makes the pool read-only, even if the server is a primary. The server need not be reachable yet.
	Standby bool
	// Generic forces generic query plans. Use it for statements that repeat often: Postgres would otherwise replan
	// those with arrays for each length.
	Generic bool
	// Replan discards a connection's cached plans after each 250 ms of use. Use it for a few statements on a table that
	// can grow from empty to large at any time.
	Replan bool
	// Hasty turns synchronous_commit off: a commit returns before it reaches the disk or a standby. A Postgres crash
	// may lose it, unless a synchronous commit followed. Reads do not wait for a standby either.
	Hasty bool
	// MaxConns bounds the connections; 0 means 20.
	MaxConns int32
	// MinConns is the number of connections kept open, so that a burst does not have to open them.
	MinConns int32
	// Tracer traces every statement. It may be nil.
	Tracer pgx.QueryTracer
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Open returns a pool whose connections use c.Role and have statement, lock and idle-transaction timeouts. Unless
// c.Standby is set, it fails if the database is unreachable, or if the role is missing because the database was never
// migrated. With a synchronous standby, the pool returns only what that standby has; see package [durable].
func Open(ctx context.Context, c PoolConfig) (*pgxpool.Pool, error) {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Role = cmp.Or(c.Role, AppRole)
	url, err := pgadmin.CleanURL(c.URL)
	if err != nil {
		return nil, fmt.Errorf("the database URL is %w", err)
	}
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, fmt.Errorf("parse the database URL: %w", err)
	}
	pgadmin.VerifyByDefault(&cfg.ConnConfig.Config, url)
	cfg.MaxConns = c.MaxConns
	if cfg.MaxConns == 0 {
		cfg.MaxConns = 20
	}
	cfg.MinConns, cfg.MaxConnLifetimeJitter = c.MinConns, cfg.MaxConnLifetime/4 // do not reconnect all at once
	cfg.MaxConnIdleTime = 5 * time.Minute
	cfg.ConnConfig.Tracer = c.Tracer
	cfg.ConnConfig.ConnectTimeout = deadline.Of(5 * time.Second)
	cfg.ConnConfig.RuntimeParams["application_name"] = "countersign"
	cfg.ConnConfig.RuntimeParams["timezone"] = "UTC"
	settings := map[string]string{
		"client_min_messages": "warning", // a warning reports a commit that the standby has not confirmed
		"statement_timeout":   "30s",
		"lock_timeout":        "10s", "idle_in_transaction_session_timeout": "30s",
		// A connection caches its plans. One made for an empty table would keep scanning the whole table.
		"enable_seqscan": "off", "jit": "off",
		// Our joins look up a few rows, and these methods would read a whole table instead.
		"enable_hashjoin": "off", "enable_mergejoin": "off", "enable_material": "off",
		// Starting a parallel worker takes longer than our statements: 23 ms to find that none of many cards is due.
		"max_parallel_workers_per_gather": "0",
		// A client that vanished must not hold its locks for hours.
		"tcp_keepalives_idle": "15", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3",
	}
	if c.Generic {
		settings["plan_cache_mode"] = "force_generic_plan"
		// A bitmap scan visits each dead row of an index again every time, until a vacuum; a plain one marks them.
		settings["enable_bitmapscan"] = "off"
	}
	if c.Hasty {
		settings["synchronous_commit"] = "off"
	}
	if c.Standby {
		settings["default_transaction_read_only"] = "on"
	}
	setup := "SET ROLE " + c.Role + "; " + pgadmin.FixedSettings
	for name, value := range settings { // poolers refuse these as startup parameters
		setup += fmt.Sprintf("; SET %s = '%s'", name, value)
	}
	if !c.Standby { // a standby's address may lead to several servers, and reads fall back to the primary
		check := cfg.ConnConfig.Copy()
		tryRespondingHostFirst(check)
		if err := pgadmin.CheckPooler(ctx, check); err != nil {
			return nil, fmt.Errorf("connect to the database: %w", err)
		}
		installWatchdog(cfg.ConnConfig, c.Logger)
	}
	cfg.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		tryRespondingHostFirst(c)
		limitCancelRequests(c)
		return nil
	}
	var once sync.Once
	plans := replanner{often: c.Replan}
	cfg.PrepareConn, cfg.AfterRelease = plans.acquire, plans.discardIfDue
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		return setUpSession(ctx, conn, c.Role, setup, &once, c.Logger)
	}
	if c.Standby {
		return pgxpool.NewWithConfig(ctx, cfg) // it connects later
	}
	pool, err := durable.NewPool(ctx, cfg, durable.Options{Unconfirmed: c.Hasty})
	if err != nil {
		return nil, fmt.Errorf("connect to the database: %w", err)
	}
	if err := pool.Ping(ctx); err != nil {
		pool.Close()
		return nil, fmt.Errorf("connect to the database: %w", err)
	}
	return pool, nil
}

// setUpSession runs setup, which switches from the login to role and applies the session settings.
func setUpSession(ctx context.Context, conn *pgx.Conn, role, setup string, once *sync.Once, log *slog.Logger) error {
	if _, err := conn.Exec(ctx, setup); err != nil {
		return fmt.Errorf("act as role %s (run countersign migrate, and grant the role to the login): %w", role, err)
	}
	if role != AppRole { // only the service's main role logs the notice
		return nil
	}
	var err error
	once.Do(func() { err = logIfOwner(ctx, conn, log) })
	return err
}

// logIfOwner logs a notice if the login could alter the audit tables.
func logIfOwner(ctx context.Context, conn *pgx.Conn, log *slog.Logger) error {
	var owner bool
	err := conn.QueryRow(ctx, `SELECT r.rolsuper OR EXISTS (
		SELECT 1 FROM pg_class c WHERE c.relname = 'audit_events' AND pg_has_role(session_user, c.relowner, 'member'))
		FROM pg_roles r WHERE r.rolname = session_user`).Scan(&owner)
	if err != nil {
		return fmt.Errorf("check the login's privileges: %w", err)
	}
	if owner {
		log.InfoContext(ctx, "the database login owns the tables, so connections switch to the role countersign_app; "+
			"in production give DATABASE_URL a login that is only a member of that role")
	}
	return nil
}
