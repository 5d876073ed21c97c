package execution

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// Process is what a process of the service reports about itself.
type Process struct {
	// ID comes from [NewProcessID] and changes with every start.
	ID, Host string
	PID      int
	Version  string
	// Works reports whether the process runs jobs, and does not only serve HTTP.
	Works bool
	// Config is the digest of its active configuration.
	Config string
	// ConfigAt is when Config took effect. The database sets all three times; ReportProcess ignores them.
	ConfigAt, StartedAt, SeenAt time.Time
	// Accounts is Config followed by a digest of the keys of people and callers, or "" if that is not known. ReportProcess
	// ignores it.
	Accounts string
}

// NewProcessID returns a random process id.
func NewProcessID() string { return "prc_" + pg.RandomID() }

// ProcessSeen is how long after its last report a process still counts as running.
const ProcessSeen = 30 * time.Second

// ReportProcess records that this process is running, and syncs the clock of [Store.Now]. It also deletes processes
// that have not reported for an hour.
func (s *Store) ReportProcess(ctx context.Context, p Process) error {
	s.config.Store(&p.Config)
	var now time.Time
	sent := s.clock.elapsed()
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO processes (id, host, pid, version, works, config) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (id) DO UPDATE SET
		config = excluded.config, seen_at = clock_timestamp(),
		config_at = CASE WHEN processes.config = excluded.config THEN processes.config_at ELSE clock_timestamp() END
		RETURNING clock_timestamp()`,
		p.ID, p.Host, p.PID, p.Version, p.Works, p.Config).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
	b.Queue(`DELETE FROM processes WHERE seen_at < clock_timestamp() - interval '1 hour'`)
	err := s.pool.SendBatch(ctx, b).Close()
	if err == nil {
		s.clock.observe(sent, now)
	}
	return pg.Classify(err)
}

// ForgetProcess deletes a process that has stopped.
func (s *Store) ForgetProcess(ctx context.Context, id string) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM processes WHERE id = $1`, id)
	return pg.Classify(err)
}

// Processes lists the running processes, oldest first.
func (s *Store) Processes(ctx context.Context) ([]Process, error) { return Processes(ctx, s.pool) }

// Processes is [Store.Processes] without a Store.
func Processes(ctx context.Context, pool *pgxpool.Pool) ([]Process, error) {
	return pg.All(ctx, pool, "list processes", pgx.RowToStructByPos[Process], `SELECT id, host, pid, version, works, config, config_at, started_at, seen_at,
			CASE WHEN starts_with(accounts, config) THEN accounts ELSE '' END FROM processes
		WHERE seen_at > clock_timestamp() - $1::interval ORDER BY started_at, id`, ProcessSeen)
}

const newerConfigs = `WITH c AS (SELECT config, min(config_at) AS since FROM processes WHERE seen_at > clock_timestamp() - $2::interval GROUP BY config)
	SELECT n.config FROM c JOIN c n ON n.since > c.since WHERE c.config = $1 ORDER BY 1`

// NewerConfigs lists the digests of the configurations that running processes first loaded after config. If there are
// any, a process that still has config is out of date.
func (s *Store) NewerConfigs(ctx context.Context, config string) ([]string, error) {
	return pg.All(ctx, s.pool, "list newer configurations", pgx.RowTo[string], newerConfigs, config, ProcessSeen)
}

// Differ reports whether the processes have different configurations.
func Differ(all []Process) bool {
	return slices.ContainsFunc(all, func(p Process) bool { return p.Config != all[0].Config })
}
