package callbacks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// The types of endpoint events in service_events.
const (
	EndpointVerified           = "endpoint.verified"
	EndpointVerificationFailed = "endpoint.verification_failed"
	EndpointDisabled           = "endpoint.disabled"
	EndpointEnabled            = "endpoint.enabled"
	EndpointTripped            = "endpoint.tripped"
	EndpointRecovered          = "endpoint.recovered"
	EndpointRedelivered        = "endpoint.redelivered"
	// EndpointDeadLetter records the first delivery that was given up since the last alert.
	EndpointDeadLetter = "endpoint.dead_letter"
)

// EndpointStream returns the name of the audit stream of an endpoint.
func EndpointStream(id string) string { return "endpoint/" + id }

// DisableEndpoint stops callbacks to an endpoint and keeps its pending deliveries. An endpoint that is already disabled
// keeps its first reason. It returns CodeNotFound if there is no such endpoint.
func (s *Store) DisableEndpoint(ctx context.Context, id string, by approvals.Actor, why string) error {
	return s.changeEndpoint(ctx, id, func(tx pgx.Tx, e Endpoint) error {
		if e.Disabled() {
			return nil
		}
		return s.disable(ctx, tx, id, by, why)
	})
}

func (s *Store) disable(ctx context.Context, tx pgx.Tx, id string, by approvals.Actor, why string) error {
	if why == "" {
		why = "no reason was given"
	}
	_, err := tx.Exec(ctx, `UPDATE callback_endpoints SET disabled_at = clock_timestamp(), disabled_by = $2, disabled_why = $3 WHERE id = $1`, id, by.Name, why)
	if err != nil {
		return err
	}
	return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(id), EndpointDisabled, by, map[string]string{"reason": why})
}

// EnableEndpoint resumes callbacks to an endpoint, within its limits. It ends any pause, makes all pending deliveries due
// and enqueues jobs for the first of them. It returns the number of pending deliveries, or CodeNotFound if there is no
// such endpoint.
func (s *Store) EnableEndpoint(ctx context.Context, id string, by approvals.Actor) (waiting int, err error) {
	err = s.changeEndpoint(ctx, id, func(tx pgx.Tx, e Endpoint) error {
		if err := tx.QueryRow(ctx, `SELECT count(*) FROM deliveries WHERE endpoint_id = $1 AND state = 'pending'`, id).Scan(&waiting); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE callback_endpoints SET disabled_at = NULL, disabled_by = '', disabled_why = '',
			health = '{}', failures = 0, failing_since = NULL, alerted_at = NULL WHERE id = $1 AND disabled_at IS NOT NULL`, id)
		if err != nil {
			return err
		}
		paused, err := s.catchUp(ctx, tx, id)
		if err != nil || !paused && !e.Disabled() {
			return err
		}
		return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(id), EndpointEnabled, by, map[string]int{"held": waiting})
	})
	return waiting, err
}

// endPauseSQL closes the circuit breaker of the endpoint $1, and ends the pause that it has asked for. Its rate limit stays.
const endPauseSQL = `UPDATE callback_endpoints SET held_until = NULL, health = jsonb_strip_nulls(jsonb_build_object('used', health->'used'))
	WHERE id = $1 AND (held_until > clock_timestamp() OR health ? 'open_until')`

// catchUp ends the pause of a locked endpoint, and has its pending deliveries sent now. It reports whether any had to wait.
func (s *Store) catchUp(ctx context.Context, tx pgx.Tx, id string) (paused bool, err error) {
	endpoint, err := tx.Exec(ctx, endPauseSQL, id)
	if err != nil {
		return false, err
	}
	deliveries, err := tx.Exec(ctx, `UPDATE deliveries SET next_attempt_at = clock_timestamp()
		WHERE endpoint_id = $1 AND state = 'pending' AND next_attempt_at > clock_timestamp()`, id)
	if err != nil {
		return false, err
	}
	return endpoint.RowsAffected()+deliveries.RowsAffected() > 0, s.resumeDeliveries(ctx, tx, id)
}

// endPause lets a redelivery go out now. The endpoint's other due deliveries go with it. A bulk redelivery calls it only
// once, so that the circuit breaker can open again.
func (s *Store) endPause(ctx context.Context, id string) error {
	return s.changeEndpoint(ctx, id, func(tx pgx.Tx, e Endpoint) error {
		if e.Disabled() {
			return ErrEndpointDisabled
		}
		if ended, err := tx.Exec(ctx, endPauseSQL, id); err != nil || ended.RowsAffected() == 0 {
			return err
		}
		return s.resumeDeliveries(ctx, tx, id)
	})
}

// maxResumeJobs is how many deliveries get a job when an endpoint is enabled. It covers the usual concurrency limits. A
// job that finishes one delivery claims the next.
const maxResumeJobs = 16

// resumeDeliveries enqueues jobs for the longest-due deliveries of an endpoint. An extra job is harmless. Deliveries
// that just became due are backdated by ownJobGrace. Otherwise a finishing job would leave them to their own jobs,
// which do not exist.
func (s *Store) resumeDeliveries(ctx context.Context, tx pgx.Tx, id string) error {
	if _, err := tx.Exec(ctx, `UPDATE deliveries SET next_attempt_at = next_attempt_at - $2::interval WHERE endpoint_id = $1 AND state = 'pending'
		AND next_attempt_at BETWEEN statement_timestamp() - $2::interval AND statement_timestamp()`, id, ownJobGrace); err != nil {
		return fmt.Errorf("resume the deliveries of %s: %w", id, err)
	}
	rows, err := tx.Query(ctx, `SELECT ticket_id, seq FROM deliveries WHERE endpoint_id = $1 AND state = 'pending'
		AND next_attempt_at <= clock_timestamp() ORDER BY next_attempt_at LIMIT $2`, id, maxResumeJobs)
	if err != nil {
		return fmt.Errorf("list the due deliveries of %s: %w", id, err)
	}
	waiting, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Waiting])
	if err != nil || len(waiting) == 0 {
		return err
	}
	effects := make([]approvals.Effect, 0, len(waiting))
	for _, w := range waiting {
		effects = append(effects, approvals.Deliver{TicketID: w.TicketID, Seq: w.Seq})
	}
	return s.outbox.Enqueue(ctx, tx, effects)
}

// changeEndpoint runs change in a transaction that holds the endpoint's row lock.
func (s *Store) changeEndpoint(ctx context.Context, id string, change func(pgx.Tx, Endpoint) error) error {
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		e, err := lockEndpoint(ctx, tx, id)
		if err != nil {
			return err
		}
		return change(tx, e)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return &approvals.Error{Code: approvals.CodeNotFound, Message: "there is no such callback endpoint"}
	}
	return pg.Classify(err)
}

func lockEndpoint(ctx context.Context, tx pgx.Tx, id string) (Endpoint, error) {
	var e Endpoint
	b := &pgx.Batch{} // this may be the first statement of the transaction
	b.Queue(`SELECT `+endpointColumns+` FROM callback_endpoints e WHERE e.id = $1 FOR NO KEY UPDATE`, id).Query(func(rows pgx.Rows) (err error) {
		e, err = pgx.CollectExactlyOneRow(rows, scanEndpoint)
		return err
	})
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return e, fmt.Errorf("lock endpoint %s: %w", id, err)
	}
	return e, nil
}

// AlertEndpoint reports whether an alert about an endpoint should be sent now, and if so records it. It returns true at
// most once per within.
func (s *Store) AlertEndpoint(ctx context.Context, id string, within time.Duration) (bool, error) {
	tag, err := s.pool.Exec(ctx, `UPDATE callback_endpoints SET alerted_at = clock_timestamp()
		WHERE id = $1 AND (alerted_at IS NULL OR alerted_at < clock_timestamp() - $2::interval)`, id, within)
	return tag.RowsAffected() == 1, pg.Classify(err)
}

// UntoldEndpoints lists the endpoints that need an alert: those that were disabled after their last alert, and those
// with a new dead letter whose last alert is older than within.
func (s *Store) UntoldEndpoints(ctx context.Context, within time.Duration, limit int) ([]Endpoint, error) {
	return s.endpoints(ctx, `WHERE e.disabled_at IS NOT NULL AND (e.alerted_at IS NULL OR e.alerted_at < e.disabled_at)
		OR e.dead_letter_at IS NOT NULL AND (e.alerted_at IS NULL OR e.alerted_at < clock_timestamp() - $1::interval)
		ORDER BY coalesce(e.disabled_at, e.dead_letter_at) LIMIT $2`, within, limit)
}

// ToldOfEndpoint records that an alert about the endpoint's current state was sent.
func (s *Store) ToldOfEndpoint(ctx context.Context, id string) error {
	_, err := s.pool.Exec(ctx, `UPDATE callback_endpoints SET alerted_at = clock_timestamp(), dead_letter_at = NULL WHERE id = $1`, id)
	return pg.Classify(err)
}

// noteDeadLetter marks the endpoint of a delivery that was given up, and writes an event. It does so only for the first
// one since the last alert. It must run before the transaction's other writes, because the lock order is endpoint, then
// delivery.
func (s *Store) noteDeadLetter(ctx context.Context, tx pgx.Tx, e approvals.Event) error {
	var endpoint, message string
	err := tx.QueryRow(ctx, `UPDATE callback_endpoints x SET dead_letter_at = $3 FROM deliveries d
		WHERE d.ticket_id = $1 AND d.seq = $2 AND x.id = d.endpoint_id AND x.dead_letter_at IS NULL AND NOT `+wasDelivered+`
		RETURNING x.id, d.message_id`,
		e.TicketID, e.Data.Delivery.Seq, e.At).Scan(&endpoint, &message)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("record a dead letter: %w", err)
	}
	return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(endpoint), EndpointDeadLetter, e.Actor, map[string]string{
		"message_id": message, "ticket_id": e.TicketID, "error": e.Data.Delivery.Error,
	})
}
