package api

import (
	"context"
	"errors"
	"time"

	"countersign/api/internal/stream"
	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/internal/call/repeat"
	"countersign/internal/call/unique"
	"countersign/internal/gate"
	"countersign/internal/web/ticketlist"
	"countersign/policy"
)

// Store is the part of [db.Store] that the first release of the API used. The methods are documented there. With a
// store that has only these methods, repeats, grants, runs and budgets fail.
type Store interface {
	ticketStore
	eventStore
	callbackStore
	auditStore
	statusStore
	stream.Store
}

// ticketStore reads and changes tickets.
type ticketStore interface {
	Submit(ctx context.Context, r db.SubmitRequest) (db.SubmitResult, error)
	Keyed(ctx context.Context, caller string, key db.IdempotencyKey) (approvals.Ticket, error)
	Advance(ctx context.Context, ref db.Ref, decide db.Decide) (approvals.Ticket, error)
	Ticket(ctx context.Context, ref db.Ref) (approvals.Ticket, error)
	Tombstone(ctx context.Context, ref db.Ref, before time.Time) (t db.Tombstone, gone bool, err error)
	Version(ctx context.Context, ref db.Ref) (int64, approvals.State, error)
	Tickets(ctx context.Context, f db.Filter) ([]approvals.Ticket, error)
	Validators(ctx context.Context, f db.Filter) ([]db.Seen, error)
	RunCalls(ctx context.Context, run string, among []string) ([]string, error)
	JoinRun(ctx context.Context, run, ticket string) error
	ReadResult(ctx context.Context, ref db.Ref, by approvals.Actor) (approvals.Result, error)
	Notified(ctx context.Context, ticketID string, stage int) (db.Notified, error)
	Moved(t approvals.Ticket, upstream string) bool
}

// eventStore reads events and announces new ones.
type eventStore interface {
	Events(ctx context.Context, ref db.Ref, after int64, limit int) ([]approvals.Event, error)
	Subscribe(t db.Topic) *db.Subscription
	Closed() <-chan struct{}
}

// callbackStore manages callback endpoints and their deliveries.
type callbackStore interface {
	Endpoint(ctx context.Context, caller, origin string) (db.Endpoint, error)
	EndpointByID(ctx context.Context, id string) (db.Endpoint, error)
	Endpoints(ctx context.Context, f db.EndpointFilter) ([]db.Endpoint, error)
	EndpointStats(ctx context.Context, id string, since time.Time) (db.EndpointStats, error)
	EnableEndpoint(ctx context.Context, id string, by approvals.Actor) (held int, err error)
	DisableEndpoint(ctx context.Context, id string, by approvals.Actor, why string) error
	WantVerification(ctx context.Context, caller, origin, probeURL string) (wait time.Duration, err error)
	Deliveries(ctx context.Context, f db.DeliveryFilter) ([]db.Delivery, error)
	DeliveryByID(ctx context.Context, messageID string) (db.Delivery, error)
	Attempts(ctx context.Context, messageID string) ([]db.Attempt, error)
	Redeliver(ctx context.Context, messageID string, actor approvals.Actor) (db.Delivery, error)
	BeginRecovery(ctx context.Context, r db.Recovery) (db.Recovery, error)
	Recovery(ctx context.Context, id string) (db.Recovery, error)
	Recover(ctx context.Context, endpointID string, since, until time.Time, states []approvals.CallbackState, actor approvals.Actor) (count int, err error)
}

// auditStore reads and appends to the audit log.
type auditStore interface {
	AuditEvents(ctx context.Context, f db.AuditFilter) ([]db.AuditEvent, *db.AuditPlace, error)
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
	Evidence(t approvals.Ticket) approvals.Evidence
	Receipt(ctx context.Context, ref db.Ref) (audit.ReceiptDocument, error)
}

// statusStore reports the state of the service.
type statusStore interface {
	Ready(ctx context.Context) error
	LogTroubles(ctx context.Context) ([]db.Trouble, error)
	SetBack() time.Time
	Hold() approvals.Hold
}

// store is all that the API uses of [db.Store]. Unlike [Store] it is private, so it can grow.
type store interface {
	Store
	laterStore
}

var _ store = (*db.Store)(nil)

// laterStore has the methods that were added after [Store] was released. Add new ones here.
type laterStore interface {
	gate.JoinStore
	ticketlist.Store
	ticketlist.People
	Histories(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string]repeat.History, error)
	RejectedSince() map[string]time.Time
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Outdated(config string) bool
	Delay(ctx context.Context, t approvals.Ticket) (approvals.Delay, error)
	Collision(ctx context.Context, t approvals.Ticket, maySee func(approvals.Ticket) bool) (unique.Reservation, error)
	NoteKeyUse(hash [32]byte, at time.Time)
	BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error)
	Grants(ctx context.Context, caller string) ([]approvals.Ticket, error)
	FollowLog(ctx context.Context, f db.AuditFilter, from db.LogCursor) ([]db.AuditEvent, db.LogCursor, error)
	EndGrant(ctx context.Context, ref db.Ref, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error)
	Claim(ctx context.Context, id string, lanes func(approvals.Ticket) []db.Lane, claim db.DecideClaim) (approvals.Ticket, error)
	NewerConfigs(ctx context.Context, config string) ([]string, error)
	RunHeartbeat(ctx context.Context, id string) error
	UnsentUses(ctx context.Context, id string) (bool, error)
	FinishRun(ctx context.Context, ref db.Ref, actor approvals.Actor, status int, dir approvals.Directory) (approvals.Ticket, error)
}

// completeStore adapts an outside program's Store, which may lack the later methods.
func completeStore(s Store) store {
	if complete, ok := s.(store); ok {
		return complete
	}
	return releasedStore{s}
}

// releasedStore fails each method of laterStore.
type releasedStore struct{ Store }

var errReleasedStore = errors.New("api.Config.Store lacks a method that this request needs; use a *db.Store, or a type that embeds one")

// Collect does nothing, so that results can still be read. Such a store cannot deliver to a request that joined.
func (releasedStore) Collect(context.Context, string, time.Time) error { return nil }

// Delay knows only of halts and restore stops.
func (s releasedStore) Delay(_ context.Context, t approvals.Ticket) (approvals.Delay, error) {
	return approvals.Delay(t.OnHold(s.Hold())), nil
}

// Destination has no address, which the API does not show.
func (s releasedStore) Destination(t approvals.Ticket, current policy.Upstream) policy.Destination {
	return policy.Destination{Unconfirmed: s.Moved(t, current.Digest)}
}

// PersonHistories knows no former names.
func (releasedStore) PersonHistories(context.Context) ([]db.PersonHistory, error) { return nil, nil }

// Collision knows of no other tickets.
func (releasedStore) Collision(context.Context, approvals.Ticket, func(approvals.Ticket) bool) (unique.Reservation, error) {
	return unique.Reservation{}, nil
}

// NoteKeyUse does nothing, so that keys still work.
func (releasedStore) NoteKeyUse([32]byte, time.Time) {}

// ScanTickets keeps every ticket, which is slower but gives the same list. The tickets lack their decisions.
func (s releasedStore) ScanTickets(ctx context.Context, f db.Filter, n db.Narrowing) (db.Scanned, error) {
	if n.Person != "" {
		return db.Scanned{}, errReleasedStore
	}
	all, err := s.Tickets(ctx, f)
	if len(all) == 0 {
		return db.Scanned{}, err
	}
	last := all[len(all)-1]
	return db.Scanned{Tickets: all, Count: len(all), Last: db.Cursor{CreatedAt: last.CreatedAt, ID: last.ID}}, err
}

func (releasedStore) RenewWaiters(context.Context, []repeat.Waiter) ([]int, error) {
	return nil, errReleasedStore
}

func (releasedStore) Deliver(context.Context, repeat.Waiter, time.Duration) (bool, error) {
	return false, errReleasedStore
}

func (releasedStore) Depart(context.Context, repeat.Waiter, repeat.Departure) error {
	return errReleasedStore
}

func (releasedStore) FollowLog(context.Context, db.AuditFilter, db.LogCursor) ([]db.AuditEvent, db.LogCursor, error) {
	return nil, db.LogCursor{}, errReleasedStore
}

func (releasedStore) RefreshCards(context.Context, []string) error { return errReleasedStore }

func (releasedStore) EndHold(context.Context, string, string) error { return errReleasedStore }

func (releasedStore) CallHistory(context.Context, approvals.Ticket, string) (repeat.History, error) {
	return repeat.History{}, errReleasedStore
}

// Histories knows of no other tickets.
func (releasedStore) Histories(context.Context, *policy.Config, ...approvals.Ticket) (map[string]repeat.History, error) {
	return nil, nil
}

func (releasedStore) RejectedSince() map[string]time.Time { return nil }

func (releasedStore) BudgetsUsed(context.Context, string, []approvals.Plan) (map[string]string, error) {
	return nil, errReleasedStore
}

func (releasedStore) Grants(context.Context, string) ([]approvals.Ticket, error) {
	return nil, errReleasedStore
}

func (releasedStore) EndGrant(context.Context, db.Ref, approvals.Actor, approvals.GrantEnd, approvals.Directory) (approvals.Ticket, error) {
	return approvals.Ticket{}, errReleasedStore
}

func (releasedStore) Claim(context.Context, string, func(approvals.Ticket) []db.Lane, db.DecideClaim) (approvals.Ticket, error) {
	return approvals.Ticket{}, errReleasedStore
}

func (releasedStore) NewerConfigs(context.Context, string) ([]string, error) {
	return nil, errReleasedStore
}

func (releasedStore) RunHeartbeat(context.Context, string) error { return errReleasedStore }

func (releasedStore) UnsentUses(context.Context, string) (bool, error) {
	return false, errReleasedStore
}

func (releasedStore) FinishRun(context.Context, db.Ref, approvals.Actor, int, approvals.Directory) (approvals.Ticket, error) {
	return approvals.Ticket{}, errReleasedStore
}

func (releasedStore) Outdated(string) bool { return false }
