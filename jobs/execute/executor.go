package execute

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/lru"
	"countersign/jobs/upstream"
	"countersign/policy"
)

const (
	// Timeout bounds one execution, together with [Executor.LongCallExtra].
	Timeout = 2 * time.Minute
	// shortCall is the longest upstream timeout that Timeout has room for.
	shortCall = 50 * time.Second
)

// Config holds the dependencies of an Executor. All are required, except Fresh. jobs.Config documents those of the same name.
type Config struct {
	Store  *db.Store
	Sender *upstream.Sender
	// Worker is this process's id in claims.
	Worker string
	Policy func() *policy.Config
	Fresh  func(ctx context.Context, t approvals.Ticket) error
	// Enqueue inserts execute jobs, in one transaction.
	Enqueue    func(ctx context.Context, jobs ...Job) error
	Executions int
	Now        func() time.Time
	Log        *slog.Logger
}

// Job asks a worker to send a ticket's call.
type Job struct {
	TicketID string
	// RequestedUntil is set by [Executor.RequestSend].
	RequestedUntil time.Time
}

// SnoozeError means that a job must run again after a pause. It does not count as a failure.
type SnoozeError struct{ For time.Duration }

// Error implements error.
func (s *SnoozeError) Error() string { return "the call is postponed for " + s.For.String() }

// Executor sends the calls of one process. It is safe for concurrent use.
type Executor struct {
	Config
	store *db.Store

	// MaxPostpone is the longest snooze of a postponed call. BeginTimeout bounds the quick retries to commit a send
	// intent; late_intent.go takes over after them. DirectTimeout is Timeout for a direct or late call. Tests shorten
	// them before Start.
	MaxPostpone, BeginTimeout, DirectTimeout time.Duration

	// Jobs, waiting requests and calls without a ticket have separate shares, because a stream may last for hours.
	jobShares, directShares, accessShares *shares

	memory responseMemory

	executing   ticketLocks
	directCalls directCalls
	// submittedCalls has a submittedCall for each ticket between SubmitDirect and Direct.
	submittedCalls sync.Map
	postponed      postponedTickets
	killSwitch     atomic.Pointer[killSwitchState]
	queueTimer     *queueTimer
	queueLog       *ratelimit.Limiter[string] // limits the warning about a full lane
}

// New returns an Executor that accepts no direct calls until Start.
func New(c Config) *Executor {
	return &Executor{
		Config: c, store: c.Store, MaxPostpone: maxPostpone, BeginTimeout: beginTimeout, DirectTimeout: Timeout, postponed: postponedTickets{lru.New[string, postponedTimes](maxPostponed)},
		jobShares: newShares(maxShare, shareWait), directShares: newShares(min(maxShare, c.Executions), 0), accessShares: newShares(maxAccessCalls, 0),
		memory: newResponseMemory(), queueTimer: newQueueTimer(), queueLog: ratelimit.New[string](maxLoggedLanes),
	}
}

// Start accepts direct calls.
func (e *Executor) Start() { e.directCalls.accept() }

// Stop refuses new direct calls, and ends the streams of the running ones.
func (e *Executor) Stop() { e.directCalls.refuse() }

// Stopping reports whether direct calls are refused.
func (e *Executor) Stopping() bool { return e.directCalls.stopping() }

// Drain waits for the running direct calls. If ctx ends first, it cancels them and returns ctx's error.
func (e *Executor) Drain(ctx context.Context) error { return e.directCalls.drain(ctx) }

// Executing reports whether this process is executing a ticket.
func (e *Executor) Executing(ticketID string) bool { return e.executing.holds(ticketID) }

// LongCallExtra returns how much longer a job may run because an upstream has a timeout above shortCall. A claim needs
// no such allowance: it lasts as long as its worker's heartbeat.
func (e *Executor) LongCallExtra() time.Duration {
	var extra time.Duration
	upstreams := e.Policy().Upstreams
	for i := range upstreams {
		extra = max(extra, upstreams[i].Timeout-shortCall)
	}
	return extra
}
