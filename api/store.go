package api

import (
	"context"
	"time"

	"countersign/api/gate"
	"countersign/api/stream"
	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/callbacks"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/db/tickets"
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
	Validators(ctx context.Context, f tickets.Filter) ([]tickets.Seen, error)
	Notified(ctx context.Context, ticketID string, stage int) (slackstate.Notified, error)
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Histories(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string]repeat.History, error)
	Collision(ctx context.Context, t approvals.Ticket, maySee func(approvals.Ticket) bool) (unique.Reservation, error)
	BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error)

	// Grants and runs
	Grants(ctx context.Context, caller string) ([]approvals.Ticket, error)
	EndGrant(ctx context.Context, ref tickets.Ref, actor approvals.Actor, end approvals.GrantEnd, dir approvals.Directory) (approvals.Ticket, error)
	Claim(ctx context.Context, id string, lanes func(approvals.Ticket) []execution.Lane, claim execution.DecideClaim) (approvals.Ticket, error)
	JoinRun(ctx context.Context, run, ticket string) error
	NewerConfigs(ctx context.Context, config string) ([]string, error)
	RunHeartbeat(ctx context.Context, id string) error
	UnsentUses(ctx context.Context, id string) (bool, error)
	FinishRun(ctx context.Context, ref tickets.Ref, actor approvals.Actor, status int, dir approvals.Directory) (approvals.Ticket, error)

	// Events and the audit log
	Events(ctx context.Context, ref tickets.Ref, after int64, limit int) ([]approvals.Event, error)
	Closed() <-chan struct{}
	AuditEvents(ctx context.Context, f auditlog.AuditFilter) ([]auditlog.AuditEvent, *auditlog.AuditPlace, error)
	FollowLog(ctx context.Context, f auditlog.AuditFilter, from auditlog.LogCursor) ([]auditlog.AuditEvent, auditlog.LogCursor, error)
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
	NoteKeyUse(hash [32]byte, at time.Time)
	Evidence(t approvals.Ticket) approvals.Evidence
	Receipt(ctx context.Context, ref tickets.Ref) (audit.ReceiptDocument, error)

	// Callback endpoints and their deliveries
	EndpointByID(ctx context.Context, id string) (callbacks.Endpoint, error)
	Endpoints(ctx context.Context, f callbacks.EndpointFilter) ([]callbacks.Endpoint, error)
	EndpointStats(ctx context.Context, id string, since time.Time) (callbacks.EndpointStats, error)
	EnableEndpoint(ctx context.Context, id string, by approvals.Actor) (held int, err error)
	DisableEndpoint(ctx context.Context, id string, by approvals.Actor, why string) error
	Deliveries(ctx context.Context, f callbacks.DeliveryFilter) ([]callbacks.Delivery, error)
	DeliveryByID(ctx context.Context, messageID string) (callbacks.Delivery, error)
	Attempts(ctx context.Context, messageID string) ([]callbacks.Attempt, error)
	Redeliver(ctx context.Context, messageID string, actor approvals.Actor) (callbacks.Delivery, error)
	BeginRecovery(ctx context.Context, r callbacks.Recovery) (callbacks.Recovery, error)
	Recovery(ctx context.Context, id string) (callbacks.Recovery, error)
	Recover(ctx context.Context, endpointID string, since, until time.Time, states []approvals.CallbackState, actor approvals.Actor) (count int, err error)

	// The state of the service
	Ready(ctx context.Context) error
	LogTroubles(ctx context.Context) ([]auditlog.Trouble, error)
	RejectedSince() map[string]time.Time
	Outdated(config string) bool
}
