package db

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/execution"
	"countersign/policy"
)

type (
	// Beat is [execution.Beat].
	Beat = execution.Beat
	// PendingWork is [execution.PendingWork].
	PendingWork = execution.PendingWork
	// Switch is [execution.Switch].
	Switch = execution.Switch
	// Lane is [execution.Lane].
	Lane = execution.Lane
	// NoRoomError is [execution.NoRoomError].
	NoRoomError = execution.NoRoomError
	// DecideClaim is [execution.DecideClaim].
	DecideClaim = execution.DecideClaim
	// CallHealth is [execution.CallHealth].
	CallHealth = execution.CallHealth
	// Line is [execution.Line].
	Line = execution.Line
	// Process is [execution.Process].
	Process = execution.Process
	// Claim is [execution.Claim].
	Claim = execution.Claim
	// Vitals is [execution.Vitals].
	Vitals = execution.Vitals
	// QueueVitals is [execution.QueueVitals].
	QueueVitals = execution.QueueVitals
)

// These constants are documented in package [execution].
const (
	CallsStream  = execution.CallsStream
	CallsHalted  = execution.CallsHalted
	CallsResumed = execution.CallsResumed
	Well         = execution.Well
	Unwell       = execution.Unwell
	Nothing      = execution.Nothing
	ProcessSeen  = execution.ProcessSeen
)

// These values are documented in package [execution].
var (
	ErrLogHeld   = execution.ErrLogHeld
	ErrHalted    = execution.ErrHalted
	ErrNoReceipt = execution.ErrNoReceipt
	JobQueues    = execution.JobQueues
)

// OrderLane calls [execution.OrderLane].
func OrderLane(t approvals.Ticket) (Lane, bool) { return execution.OrderLane(t) }

// Doubted calls [execution.Doubted].
func Doubted(ctx context.Context, pool *pgxpool.Pool) (n int, err error) {
	return execution.Doubted(ctx, pool)
}

// ReadSwitch calls [execution.ReadSwitch].
func ReadSwitch(ctx context.Context, pool *pgxpool.Pool, keys []audit.PublicKey, log audit.PublicKey) (Switch, error) {
	return execution.ReadSwitch(ctx, pool, keys, log)
}

// NewProcessID calls [execution.NewProcessID].
func NewProcessID() string {
	return execution.NewProcessID()
}

// Processes calls [execution.Processes].
func Processes(ctx context.Context, pool *pgxpool.Pool) ([]Process, error) {
	return execution.Processes(ctx, pool)
}

// Differ calls [execution.Differ].
func Differ(all []Process) bool {
	return execution.Differ(all)
}

// CountStranded calls [execution.CountStranded].
func CountStranded(ctx context.Context, pool *pgxpool.Pool, upstreams []policy.Upstream) (map[string]int, error) {
	return execution.CountStranded(ctx, pool, upstreams)
}
