// Package store gives this module one value with all methods of the store: those of [db.Store], and those that
// db/unreleased.go keeps from outside programs. A constructor calls [Of] once.
package store

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/incident"
	"countersign/internal/register"
	"countersign/internal/unreleased"
)

// Store is the released store with its unreleased methods.
type Store struct {
	*db.Store
	unreleasedMethods
}

// Of unwraps a released store.
func Of(s *db.Store) *Store { return &Store{s, unreleased.Of(s)} }

type unreleasedMethods interface {
	CallsInDoubt(ctx context.Context) ([]string, error)
	EndAttempt(ctx context.Context, id string, lanes []db.Lane, health db.CallHealth, e incident.Evidence, decide db.Decide) ([]db.Lane, error)
	Findings(ctx context.Context, t approvals.Ticket, limit int) ([]approvals.Finding, error)
	FirstWithin(ctx context.Context, ids []string, bytes int) ([]string, error)
	Observe(seen incident.Observation)
	OpenFor(ctx context.Context, names, userGroups []string, after approvals.Ticket, limit int) ([]approvals.Ticket, error)
	OpenIncidents(ctx context.Context) (int, error)
	PostponeDelivery(ctx context.Context, d db.Delivery, wait time.Duration) error
	RecheckIntent(ctx context.Context, id string, claim db.DecideClaim) (approvals.Ticket, error)
	RefreshRegister(ctx context.Context) error
	Register() *register.Cache
	RequestsOf(ctx context.Context, names, callers []string, unfinished []approvals.State, before string, limit int) ([]approvals.Ticket, error)
	RetriedDeliveries(ctx context.Context, limit int) ([]db.Delivery, error)
}
