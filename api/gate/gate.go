package gate

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/feed"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/lru"
	"countersign/policy"
	"countersign/policy/accesscall"
)

// Store is the part of [db.Store] that the gate uses. The methods are documented there.
type Store interface {
	Submit(ctx context.Context, r tickets.SubmitRequest) (tickets.SubmitResult, error)
	Keyed(ctx context.Context, caller string, key tickets.IdempotencyKey) (approvals.Ticket, error)
	Advance(ctx context.Context, ref tickets.Ref, decide tickets.Decide) (approvals.Ticket, error)
	Ticket(ctx context.Context, ref tickets.Ref) (approvals.Ticket, error)
	WholeID(ctx context.Context, text string, sees func(approvals.Ticket) bool) (string, error)
	Tombstone(ctx context.Context, ref tickets.Ref, before time.Time) (t retention.Tombstone, gone bool, err error)
	Version(ctx context.Context, ref tickets.Ref) (int64, approvals.State, error)
	ReadResult(ctx context.Context, ref tickets.Ref, by approvals.Actor) (approvals.Result, error)
	RunCalls(ctx context.Context, run string, among []string) ([]string, error)
	Subscribe(t feed.Topic) *feed.Subscription
	Hold() approvals.Hold
	Delay(ctx context.Context, t approvals.Ticket) (approvals.Delay, error)
	SetBack() time.Time
	Endpoint(ctx context.Context, caller, origin string) (callbacks.Endpoint, error)
	WantVerification(ctx context.Context, caller, origin, probeURL string) (wait time.Duration, err error)

	// Held requests and their repeats
	Collect(ctx context.Context, ticketID string, until time.Time) error
	RenewWaiters(ctx context.Context, waiters []repeat.Waiter) (replaced []int, err error)
	Deliver(ctx context.Context, w repeat.Waiter, errorFor time.Duration) (current bool, err error)
	Depart(ctx context.Context, w repeat.Waiter, how repeat.Departure) error
	RefreshCards(ctx context.Context, ticketIDs []string) error
	EndHold(ctx context.Context, ticketID, requestID string) error
	CallHistory(ctx context.Context, t approvals.Ticket, preset string) (repeat.History, error)
}

// Executor sends calls at most once. Package execute implements it, and documents the methods.
type Executor interface {
	// SubmitDirect replaces Store.Submit for a request that calls Direct next.
	SubmitDirect(ctx context.Context, r tickets.SubmitRequest) (tickets.SubmitResult, error)
	// Direct sends an approved call from this process.
	Direct(ctx context.Context, ticketID string, sink Sink) error
	// RequestSend lets a worker send a call that awaits a request.
	RequestSend(ctx context.Context, ticketID string) error
}

// Sink receives an upstream's response as it arrives.
type Sink = accesscall.Sink

// Config holds the dependencies of a Gate. api.Config documents those of the same name.
type Config struct {
	Store            Store
	CheckCall        func(path, rawQuery string, headers []approvals.Header) error
	CheckCallbackURL func(raw string) (origin string, err error)
	WithRequester    func(ctx context.Context, config *policy.Config, who string) (*policy.Config, error)
	Executor         Executor
	// HasWorkers means that this process sends calls. Otherwise Executor.Direct is never called.
	HasWorkers bool
	PublicURL  string
	// MaxWaiters caps the waits of one client, below its configured limit. Zero: no cap.
	MaxWaiters int
	// Timeout bounds each use of the store.
	Timeout time.Duration
	Now     func() time.Time
	Log     *slog.Logger
}

// Gate is safe for concurrent use.
type Gate struct {
	Config
	verified lru.Cache[string, time.Time] // when each callback endpoint was last found verified
	waiters  waiters
	leases   leases
}

// New returns a Gate.
func New(c Config) *Gate {
	return &Gate{
		Config: c, verified: lru.New[string, time.Time](maxVerified),
		waiters: waiters{count: make(map[string]int), cancels: make(map[*context.CancelFunc]struct{})},
	}
}
