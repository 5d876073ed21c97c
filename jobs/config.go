package jobs

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/keys"
	"countersign/db/pg"
	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/jobs/crashpoint"
	"countersign/jobs/upstream/credexec"
	"countersign/policy"
)

// Config configures a Runner.
type Config struct {
	// Pool and Store are required. They must use the same database.
	Pool  *pgxpool.Pool
	Store *db.Store
	// River is the pool for fetching and completing jobs; see [RiverPool]. Nil means Pool.
	River *pgxpool.Pool
	// Outbox inserts the Runner's own jobs. It is required. Pass the Store's outbox, so that the Store's jobs wake this
	// Runner at once.
	Outbox *Outbox
	// Policy returns the current configuration, including what Slack reports about people. It must return the same
	// pointer until something changes. It is required.
	Policy func() *policy.Config
	// Fresh runs before a ticket is claimed. It ensures that Policy has current data on the ticket's approvers and
	// their groups. If it fails, the ticket is left unchanged and Fresh is retried until the execution deadline. Nil
	// means that Policy is always current.
	Fresh func(ctx context.Context, t approvals.Ticket) error
	// Executor makes upstream calls and Deliverer posts callbacks. Both are required.
	Executor  *egress.Executor
	Deliverer *egress.Deliverer
	// Notifier tells people about tickets. Nil disables notifications.
	Notifier Notifier
	// Schedule lists the waits between callback attempts. Nil means the Standard Webhooks default.
	Schedule []time.Duration
	// Lease is how long a worker may miss heartbeats before it loses its claims; 0 means 10 s. SweepEvery is the
	// interval between sweeps; 0 means 1 s.
	Lease, SweepEvery time.Duration
	// PollEvery is how often River polls for jobs that came without a notification; 0 means 500 ms.
	PollEvery time.Duration
	// AlarmEvery is how often the timer scheduler looks for due timers; 0 means 250 ms.
	AlarmEvery time.Duration
	// OverdueGrace is how late a timer may be before the sweep fires it without a job; 0 means 8 s.
	OverdueGrace time.Duration
	// UnstartedGrace is how long an executable ticket may lack a job before the sweep inserts one; 0 means 15 s.
	// UndeliveredGrace is the same for a due callback; 0 means 45 s. The sweep never waits more than 2 s for a callback
	// whose endpoint has room.
	UnstartedGrace, UndeliveredGrace time.Duration
	// UnlistedGrace is how old a callback must be before it is dropped because its endpoint is not in the
	// configuration. During a rollout, another process may already have the endpoint. 0 means 2 min.
	UnlistedGrace time.Duration
	// KeysEvery is how often the Runner checks for a new primary key in the keyset; 0 means 1 min. KeysSettled is how
	// long an older key must be unused before its data is re-encrypted; 0 means keys.KeySettled.
	KeysEvery, KeysSettled time.Duration
	// Executions is how many upstream calls this process makes at once from jobs; 0 means 512. One upstream gets at most
	// 256 of them, and as many again through [Runner.Direct]. Calls that are queued behind a limit do not count.
	Executions int
	// Credentials runs the programs that print credentials. Nil means the defaults of package credexec.
	Credentials *credexec.Source
	// Around wraps each job, for metrics and tracing. It must call run once and return its error. late is how long
	// after its due time the job started. putOff reports whether an error only means that the job was snoozed. Around
	// may be nil.
	Around func(ctx context.Context, kind, ticketID string, late time.Duration, putOff func(error) bool, run func(context.Context) error) error
	// Now is the process's clock, used for durations. Deadlines and schedules use the Store's clock. It is required.
	Now func() time.Time
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Schedule == nil {
		c.Schedule = egress.DefaultSchedule()
	}
	c.Lease = cmp.Or(c.Lease, crashpoint.Lease(deadline.Of(10*time.Second)))
	c.SweepEvery = cmp.Or(c.SweepEvery, time.Second)
	c.PollEvery = cmp.Or(c.PollEvery, fetchPoll)
	c.AlarmEvery = cmp.Or(c.AlarmEvery, 250*time.Millisecond)
	c.OverdueGrace = cmp.Or(c.OverdueGrace, 8*time.Second)
	c.UnstartedGrace = cmp.Or(c.UnstartedGrace, 15*time.Second)
	c.UndeliveredGrace = cmp.Or(c.UndeliveredGrace, 45*time.Second)
	c.UnlistedGrace = cmp.Or(c.UnlistedGrace, 2*time.Minute)
	c.KeysEvery = cmp.Or(c.KeysEvery, time.Minute)
	c.KeysSettled = cmp.Or(c.KeysSettled, keys.KeySettled)
	c.Executions = cmp.Or(c.Executions, 512)
	return c
}

// RiverPool returns the recommended pool settings for [Config.River].
//
// Planning a fetch takes longer than running it, so plans are cached. They are also refreshed, because a plan made for
// an empty table scans all jobs. Commits do not wait for the disk. If Postgres loses a fetch or a completion, the job
// runs again, which is safe.
func RiverPool() pg.PoolConfig {
	return pg.PoolConfig{MaxConns: 4, Generic: true, Replan: true, Hasty: true}
}
