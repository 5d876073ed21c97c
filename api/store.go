package api

import (
	"context"
	"time"

	"countersign/api/gate"
	"countersign/api/stream"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/internal/call/repeat"
	"countersign/internal/call/unique"
	"countersign/policy"
)

// Store is the part of [db.Store] that the API uses. The methods are documented there.
type Store interface {
	gate.Store
	stream.Store
	ticketlist.Store

	// Tickets
	Validators(ctx context.Context, f db.Filter) ([]db.Seen, error)
	Notified(ctx context.Context, ticketID string, stage int) (db.Notified, error)
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Histories(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string]repeat.History, error)
	Collision(ctx context.Context, t approvals.Ticket, maySee func(approvals.Ticket) bool) (unique.Reservation, error)
	BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error)

	// Grants and runs
	Grants(ctx context.Context, caller string) ([]approvals.Ticket, error)
	EndGrant(ctx context.Context, ref db.Ref, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error)
	Claim(ctx context.Context, id string, lanes func(approvals.Ticket) []db.Lane, claim db.DecideClaim) (approvals.Ticket, error)
	JoinRun(ctx context.Context, run, ticket string) error
	NewerConfigs(ctx context.Context, config string) ([]string, error)
	RunHeartbeat(ctx context.Context, id string) error
	UnsentUses(ctx context.Context, id string) (bool, error)
	FinishRun(ctx context.Context, ref db.Ref, actor approvals.Actor, status int, dir approvals.Directory) (approvals.Ticket, error)

	// Events and the audit log
	Events(ctx context.Context, ref db.Ref, after int64, limit int) ([]approvals.Event, error)
	Closed() <-chan struct{}
	AuditEvents(ctx context.Context, f db.AuditFilter) ([]db.AuditEvent, *db.AuditPlace, error)
	FollowLog(ctx context.Context, f db.AuditFilter, from db.LogCursor) ([]db.AuditEvent, db.LogCursor, error)
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
	NoteKeyUse(hash [32]byte, at time.Time)
	Evidence(t approvals.Ticket) approvals.Evidence
	Receipt(ctx context.Context, ref db.Ref) (audit.ReceiptDocument, error)

	// Callback endpoints and their deliveries
	EndpointByID(ctx context.Context, id string) (db.Endpoint, error)
	Endpoints(ctx context.Context, f db.EndpointFilter) ([]db.Endpoint, error)
	EndpointStats(ctx context.Context, id string, since time.Time) (db.EndpointStats, error)
	EnableEndpoint(ctx context.Context, id string, by approvals.Actor) (held int, err error)
	DisableEndpoint(ctx context.Context, id string, by approvals.Actor, why string) error
	Deliveries(ctx context.Context, f db.DeliveryFilter) ([]db.Delivery, error)
	DeliveryByID(ctx context.Context, messageID string) (db.Delivery, error)
	Attempts(ctx context.Context, messageID string) ([]db.Attempt, error)
	Redeliver(ctx context.Context, messageID string, actor approvals.Actor) (db.Delivery, error)
	BeginRecovery(ctx context.Context, r db.Recovery) (db.Recovery, error)
	Recovery(ctx context.Context, id string) (db.Recovery, error)
	Recover(ctx context.Context, endpointID string, since, until time.Time, states []approvals.CallbackState, actor approvals.Actor) (count int, err error)

	// The state of the service
	Ready(ctx context.Context) error
	LogTroubles(ctx context.Context) ([]db.Trouble, error)
	RejectedSince() map[string]time.Time
	Outdated(config string) bool
}
