package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/auditlog"
	"countersign/db/internal/callbacks"
	"countersign/db/internal/execution"
	"countersign/db/internal/incidents"
	"countersign/db/internal/keys"
	"countersign/db/internal/sessions"
	"countersign/db/internal/slackstate"
	"countersign/db/internal/tickets"
	"countersign/internal/absence"
	"countersign/internal/announced"
	"countersign/internal/incident"
	"countersign/internal/register"
	"countersign/internal/unreleased"
	"countersign/policy"
)

type unreleasedMethods = unreleased.Methods[*wholeStore]

var _ = Store{}.unreleasedMethods // only other packages use the field, which the linter cannot see

// wholeStore adds the methods that no outside program needs. [unreleased.Of] returns it, and the functions that it calls
// have the comments.
type wholeStore struct{ *Store }

func (*wholeStore) Wrap(s *Store) *wholeStore { return &wholeStore{s} }

func (s *wholeStore) OpenFor(ctx context.Context, names, userGroups []string, after approvals.Ticket, limit int) ([]approvals.Ticket, error) {
	return tickets.OpenFor(ctx, s.ticketStore, names, userGroups, after, limit)
}

func (s *wholeStore) RequestsOf(ctx context.Context, names, callers []string, unfinished []approvals.State, before string, limit int) ([]approvals.Ticket, error) {
	return tickets.RequestsOf(ctx, s.ticketStore, names, callers, unfinished, before, limit)
}

func (s *wholeStore) OlderWrites(ctx context.Context, of ...approvals.Ticket) ([]string, error) {
	return tickets.OlderWrites(ctx, s.ticketStore, of...)
}

func (s *wholeStore) OpenRepeats(ctx context.Context, config *policy.Config, of ...approvals.Ticket) (map[string][]string, error) {
	return tickets.OpenRepeats(ctx, s.ticketStore, config, of...)
}

func (s *wholeStore) MissedByUnique(ctx context.Context, config *policy.Config, rule int) (int, error) {
	return tickets.MissedByUnique(ctx, s.ticketStore, config, rule)
}

func (s *wholeStore) RecheckIntent(ctx context.Context, id string, claim DecideClaim) (approvals.Ticket, error) {
	return execution.RecheckIntent(ctx, s.executionStore, id, claim)
}

func (s *wholeStore) EndAttempt(ctx context.Context, id string, lanes []Lane, health CallHealth, e incident.Evidence, decide Decide) ([]Lane, error) {
	return execution.EndAttempt(ctx, s.executionStore, id, lanes, health, e, decide)
}

func (s *wholeStore) AwaitingAttempt(ctx context.Context, after string, limit int) ([]string, error) {
	return execution.AwaitingAttempt(ctx, s.executionStore, after, limit)
}

func (s *wholeStore) Observe(seen incident.Observation) { execution.Observe(s.executionStore, seen) }

func (s *wholeStore) RetriedDeliveries(ctx context.Context, limit int) ([]Delivery, error) {
	return callbacks.RetriedDeliveries(ctx, s.callbackStore, limit)
}

func (s *wholeStore) PostponeDelivery(ctx context.Context, d Delivery, wait time.Duration) error {
	return callbacks.PostponeDelivery(ctx, s.callbackStore, d, wait)
}

func (s *wholeStore) PlaceUpdated(ctx context.Context, p Place, at Shown) error {
	return slackstate.PlaceUpdated(ctx, s.slackStore, p, at)
}

func (s *wholeStore) SlackCheck(ctx context.Context, handle string) (SlackCheck, error) {
	return slackstate.CheckOf(ctx, s.slackStore, handle)
}

func (s *wholeStore) AdvanceFullChecks(ctx context.Context, user string, progress SlackCheck) error {
	return slackstate.AdvanceFullChecks(ctx, s.slackStore, user, progress)
}

func (s *wholeStore) ReportChecker(ctx context.Context, process string, valid time.Duration) error {
	return slackstate.ReportChecker(ctx, s.slackStore, process, valid)
}

func (s *wholeStore) CallsInDoubt(ctx context.Context) ([]string, error) {
	return incidents.CallsInDoubt(ctx, s.incidentStore)
}

func (s *wholeStore) OpenIncidents(ctx context.Context) (int, error) {
	return incidents.OpenIncidents(ctx, s.incidentStore)
}

func (s *wholeStore) Absences(ctx context.Context) (map[string]absence.Dates, error) {
	return sessions.Absences(ctx, s.sessionStore)
}

func (s *wholeStore) UpdateAbsence(ctx context.Context, u absence.Update) (changed bool, err error) {
	return sessions.UpdateAbsence(ctx, s.sessionStore, u)
}

func (s *wholeStore) AbsenceEvent(ctx context.Context, account string, seq int64) (absence.Event, error) {
	return sessions.AbsenceEvent(ctx, s.sessionStore, account, seq)
}

func (s *wholeStore) ListedAccounts(ctx context.Context) (map[string]map[string]time.Time, error) {
	return auditlog.ListedAccounts(ctx, s.auditStore)
}

func (s *wholeStore) ConfirmedLinks(ctx context.Context) (map[string]SlackLink, error) {
	return sessions.ConfirmedLinks(ctx, s.sessionStore)
}

func (s *wholeStore) Register() *register.Cache { return &s.accounts.Cache }

func (s *wholeStore) LoadRegister(ctx context.Context) error { return s.accounts.Load(ctx) }

func (s *wholeStore) RefreshRegister(ctx context.Context) error { return s.accounts.Refresh(ctx) }

func (s *wholeStore) ReportAccounts(ctx context.Context, w *register.Writer) (outdated bool, err error) {
	return s.accounts.Report(ctx, w, ProcessSeen)
}

func (s *wholeStore) RecordAccounts(ctx context.Context, w register.Writer, view *register.View) error {
	return s.accounts.Record(ctx, w, ProcessSeen, view, func(tx pgx.Tx) error { return keys.CheckIn(ctx, s.keyStore, tx) })
}

func (s *wholeStore) Findings(ctx context.Context, t approvals.Ticket, limit int) ([]approvals.Finding, error) {
	return tickets.Findings(ctx, s.ticketStore, t, limit)
}

func (s *wholeStore) FirstWithin(ctx context.Context, ids []string, bytes int) ([]string, error) {
	return tickets.FirstWithin(ctx, s.ticketStore, ids, bytes)
}

func (s *wholeStore) Announce(ctx context.Context, calls []BatchCard) error {
	return slackstate.Announce(ctx, s.slackStore, calls)
}

func (s *wholeStore) AnnouncedCalls(ctx context.Context, handle string) (announced.Calls, error) {
	return slackstate.AnnouncedCalls(ctx, s.slackStore, handle)
}
