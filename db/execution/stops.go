package execution

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// ErrLogHeld means that calls are stopped because the database was restored, or has lost events. An operator
// must end this restore stop.
var ErrLogHeld = errors.New("the database was restored or has lost events, so calls are stopped: investigate, then run countersign audit continue")

// stopsSQL selects everything that stops all calls: whether there is a restore stop, whether the signer has yet to
// check the log, when the last restore stop began, and the kill switch.
const stopsSQL = `SELECT EXISTS (SELECT FROM audit_status WHERE held), ` + auditlog.NotCompared + ` OR ` + auditlog.CallsBlocked + `,
	(SELECT held_since FROM audit_status WHERE part = 'signer'), ` + switchColumns + switchTables

// stopState is the result of stopsSQL. It is read with each claim, and again in the transaction that commits the send
// intent.
type stopState struct {
	restoreStop, logUnchecked bool
	restoredAt                *time.Time
	killSwitch                Switch
}

func (s *Store) readStops(row pgx.Row) (st stopState, err error) {
	var r switchRow
	if err := row.Scan(append([]any{&st.restoreStop, &st.logUnchecked, &st.restoredAt}, r.targets()...)...); err != nil {
		return st, err
	}
	st.killSwitch = s.killSwitch.evaluate(r)
	s.restoredAt.Store(st.restoredAt)
	return st, nil
}

// RestoredAt returns when the last restore stop began, or zero. Unlike [Store.SetBack], it is as recent as this process's
// last send intent, and ignores a database that merely has not been compared yet.
func (s *Store) RestoredAt() time.Time {
	if at := s.restoredAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// endIfRestored ends a call that was approved before the last restore stop; see [approvals.Ticket.Doubt]. While calls are
// stopped, it returns that error instead, so that the claim cannot record the call as expired and unsent.
func (st *stopState) endIfRestored(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	if st.restoredAt == nil {
		return approvals.Transition{}, nil
	}
	tr, err := t.Doubt(*st.restoredAt, now)
	if stopped := st.check(); err != nil && stopped != nil {
		return approvals.Transition{}, stopped
	}
	return tr, err
}

// reason returns the result of check as an [approvals.Hold].
func (st stopState) reason() approvals.Hold {
	switch err := st.check(); {
	case errors.Is(err, ErrLogHeld):
		return approvals.HoldLog
	case errors.Is(err, tickets.ErrLogUnchecked):
		return approvals.HoldUnseen
	case errors.Is(err, ErrHalted):
		return approvals.HoldHalted
	}
	return approvals.HoldNone
}

func (st stopState) check() error {
	switch {
	case st.restoreStop:
		return ErrLogHeld
	case st.logUnchecked:
		return tickets.ErrLogUnchecked
	}
	return st.killSwitch.Forbids()
}

// Doubted counts the calls that will end because they were approved before the restore stop.
func Doubted(ctx context.Context, pool *pgxpool.Pool) (n int, err error) {
	err = pool.QueryRow(ctx, `SELECT count(*) FROM tickets t JOIN calls c ON c.ticket_id = t.id JOIN audit_status s ON s.part = 'signer'
		WHERE (t.state = 'approved' OR `+tickets.AwaitsRetrySQL+` OR t.state = 'executing' AND (c.plan ->> 'idempotent')::boolean) AND t.created_at < s.held_since
		AND NOT EXISTS (SELECT FROM decisions d WHERE d.ticket_id = t.id AND d.verdict <> 'deny' AND d.at >= s.held_since)`).Scan(&n)
	return n, pg.Classify(err)
}

// LastRestoreStop returns when the last restore stop began, or zero, and whether it still lasts. Unlike [Store.SetBack], it
// ignores a database that merely has not been compared yet, so a ticket may be ended because of it.
func (s *Store) LastRestoreStop(ctx context.Context) (began time.Time, lasts bool, err error) {
	if s.SetBack().IsZero() {
		return time.Time{}, false, nil
	}
	var at *time.Time
	err = s.pool.QueryRow(ctx, `SELECT max(held_since) FILTER (WHERE part = 'signer'), coalesce(bool_or(held), false) FROM audit_status`).Scan(&at, &lasts)
	if err != nil {
		return time.Time{}, false, fmt.Errorf("read the last restore stop: %w", err)
	}
	if at != nil {
		began = *at
	}
	return began, lasts, nil
}
