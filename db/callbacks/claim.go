package callbacks

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/health"
)

// Admission says whether a delivery may be sent now, and if not, why.
type Admission string

const (
	// Admitted means that the delivery is claimed. The worker must call RecordAttempt or ReleaseDelivery.
	Admitted Admission = "admitted"
	// NothingDue means that no such delivery is pending.
	NothingDue Admission = "nothing_due"
	// TooEarly means that the delivery is due later.
	TooEarly Admission = "too_early"
	// Taken means that a worker is sending it.
	Taken Admission = "taken"
	// NoRoom means that the endpoint is at its concurrency limit.
	NoRoom Admission = "no_room"
	// Held means that the endpoint asked for a pause.
	Held Admission = "held"
	// Shut means that the endpoint is disabled or not verified.
	Shut Admission = "shut"
	// Resting means that the endpoint's circuit breaker is open, or that it is at its rate limit.
	Resting Admission = "resting"
	// Elsewhere means that this worker leaves the endpoint to other workers.
	Elsewhere Admission = "elsewhere"
	// Unlisted means that the configuration does not allow the endpoint.
	Unlisted Admission = "unlisted"
	// Unreadable means that the payload cannot be decrypted. The delivery was postponed, because
	// the missing key may come back.
	Unreadable Admission = "unreadable"
)

// Terms are the configuration of an endpoint.
type Terms struct {
	// Listed means that callbacks of this caller may go there.
	Listed bool
	// Waived means that the endpoint needs no verification.
	Waived bool
	// Elsewhere means that other workers should send its callbacks.
	Elsewhere bool
	// Concurrency is how many callbacks may be sent to it at a time.
	Concurrency int
	// Limits are its rate and its circuit breaker. The rate that the endpoint announced also applies.
	Limits health.Limits
	// Lease is how long a claim lasts.
	Lease time.Duration
}

// limits returns the configured limits, with the endpoint's own rate if that is stricter.
func (t Terms) limits(e Endpoint) health.Limits {
	own := health.Rate{N: e.AllowedRate, Per: time.Minute}
	l := t.Limits
	if own.Limited() && (!l.Rate.Limited() || int64(own.N)*int64(l.Rate.Per) < int64(l.Rate.N)*int64(own.Per)) {
		l.Rate = own
	}
	return l
}

// Wanted names the delivery to claim: that of one event, or the longest-due one of an endpoint.
type Wanted struct {
	TicketID string
	Seq      int64
	// EndpointID asks for the next delivery of this endpoint. TicketID and Seq are then empty.
	EndpointID string
}

// DeliveryClaim is the result of ClaimDelivery.
type DeliveryClaim struct {
	Delivery
	Admission Admission
	// Endpoint is the endpoint before the claim. It is zero if the endpoint has no row yet, or if
	// the delivery is not due.
	Endpoint Endpoint
	// Wait is the least time until another claim can succeed. Zero means that it is not known.
	Wait time.Duration
	// Age is how long ago the delivery was created.
	Age time.Duration
	// Traceparent is the trace context of the submit, or empty.
	Traceparent string

	stored encryptedPayload // the encrypted Payload
}

// countActiveClaims counts the deliveries that are being sent to endpoint $1. The ORDER BY makes Postgres use the index
// of claims, and not that of all deliveries of the endpoint.
const countActiveClaims = `(SELECT count(*) FROM (SELECT FROM deliveries c WHERE c.endpoint_id = $1
	AND c.claimed_by IS NOT NULL AND c.claimed_until > (SELECT clock_timestamp()) ORDER BY c.claimed_until) claimed)`

// ClaimDelivery leases a delivery to a worker if its endpoint accepts it now. The endpoint must be
// enabled and verified, must not have asked for a pause, and must be within its circuit breaker,
// its concurrency limit and its rate. Claims at one endpoint are serialized by its row lock.
//
// terms returns the configuration of the endpoint. It is called under that lock and must be quick.
func (s *Store) ClaimDelivery(ctx context.Context, w Wanted, worker string, terms func(Delivery) Terms) (DeliveryClaim, error) {
	r := &claimRequest{wanted: w, endpointID: w.EndpointID, worker: worker, terms: terms}
	if t, ok := s.tickets.CachedTicket(w.TicketID); ok && t.Version == w.Seq && t.Callback != nil {
		r.endpointID = endpointOf(t.Caller, t.Callback.URL) // no attempt is known, so it is probably due
	} else if w.EndpointID == "" { // find the endpoint, and skip its lock if the delivery is not due
		found, err := s.readDelivery(ctx, w)
		switch {
		case approvals.ErrorCode(err) == approvals.CodeNotFound:
			return DeliveryClaim{Admission: NothingDue}, nil
		case err != nil || found.Admission != Admitted:
			return found, err
		}
		r.endpointID = found.EndpointID
	}
	err := s.claims.Do(ctx, r.endpointID, r)
	if err != nil && (r.claim.Admission != Admitted || r.claim.ClaimedBy != worker || !s.claimCommitted(ctx, r.claim)) {
		return DeliveryClaim{}, pg.Classify(fmt.Errorf("claim a delivery: %w", err))
	}
	return r.claim, nil
}

// readDelivery reads a delivery without a lock or a payload, and checks whether it is due.
func (s *Store) readDelivery(ctx context.Context, w Wanted) (DeliveryClaim, error) {
	var now time.Time
	row := s.shared.QueryRow(ctx, `SELECT `+deliveryColumns+`, clock_timestamp()`+fromDeliveries+`WHERE d.ticket_id = $1 AND d.seq = $2`, w.TicketID, w.Seq)
	d, err := scanDeliveryAnd(row, &now)
	if err != nil {
		return DeliveryClaim{}, pg.Classify(err)
	}
	return DeliveryClaim{Delivery: d}.at(now), nil
}

// at returns c with its Admission, Wait and Age at now. It does not consider the endpoint.
func (c DeliveryClaim) at(now time.Time) DeliveryClaim {
	c.Admission, c.Wait, c.Age = checkDue(c.Delivery, now), max(0, c.NextAttemptAt.Sub(now)), now.Sub(c.CreatedAt)
	return c
}

// claimCheckTimeout bounds the check for a claim whose commit is in doubt.
const claimCheckTimeout = 5 * time.Second

// claimCommitted reports whether a claim was committed although its response was lost. Without this check
// no worker could send the delivery until the lease ends.
func (s *Store) claimCommitted(ctx context.Context, c DeliveryClaim) (committed bool) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(claimCheckTimeout))
	defer cancel()
	for ctx.Err() == nil {
		b := &pgx.Batch{}
		b.Queue(`SELECT FROM callback_endpoints WHERE id = $1 FOR SHARE`, c.EndpointID) // waits for the claim's transaction to end
		b.Queue(`SELECT EXISTS (SELECT FROM deliveries WHERE ticket_id = $1 AND seq = $2
			AND claimed_by = $3 AND claimed_until = $4 AND claimed_until > clock_timestamp())`, // excludes an expired claim
			c.TicketID, c.Seq, c.ClaimedBy, c.ClaimedUntil).QueryRow(func(row pgx.Row) error { return row.Scan(&committed) })
		if s.pool.SendBatch(ctx, b).Close() == nil {
			return committed
		}
		sleep.For(ctx, claimCheckTimeout/50)
	}
	return false
}

// checkDue checks whether a delivery is pending, unclaimed and due.
func checkDue(d Delivery, now time.Time) Admission {
	switch {
	case d.State != approvals.CallbackPending:
		return NothingDue
	case d.ClaimedBy != "" && d.ClaimedUntil.After(now):
		return Taken
	case d.NextAttemptAt.After(now):
		return TooEarly
	}
	return Admitted
}

// checkEndpoint checks whether an endpoint accepts one more delivery, and returns its health afterwards.
func checkEndpoint(e Endpoint, t Terms, claimed int, now time.Time) (health.State, Admission, time.Duration) {
	switch {
	case e.Disabled() || e.Verification == Unverified:
		return e.Health, Shut, 0
	case e.HeldUntil.After(now):
		return e.Health, Held, e.HeldUntil.Sub(now)
	case claimed >= max(t.Concurrency, 1):
		return e.Health, NoRoom, 0
	}
	state, wait := e.Health.Admit(now, t.limits(e))
	if wait > 0 {
		return state, Resting, wait
	}
	if t.Elsewhere {
		return e.Health, Elsewhere, 0
	}
	return state, Admitted, 0
}

// ReleaseDelivery ends a claim without counting an attempt: nothing was sent, or the failure was not
// the receiver's. The delivery is due again after wait. Nothing changes if another worker has the claim.
func (s *Store) ReleaseDelivery(ctx context.Context, d Delivery, wait time.Duration) error {
	return s.changeEndpoint(ctx, d.EndpointID, func(tx pgx.Tx, e Endpoint) error {
		_, err := releaseClaim(ctx, tx, d, wait, e.Health)
		return err
	})
}

// PostponeDelivery makes an unclaimed delivery due after wait. It counts no attempt.
func (s *Store) PostponeDelivery(ctx context.Context, d Delivery, wait time.Duration) error {
	_, err := s.pool.Exec(ctx, `UPDATE deliveries SET next_attempt_at = greatest(next_attempt_at, clock_timestamp() + $3::interval)
		WHERE ticket_id = $1 AND seq = $2 AND state || '' = 'pending' AND claimed_by IS NULL`, d.TicketID, d.Seq, wait)
	return pg.Classify(err)
}

func releaseClaim(ctx context.Context, tx pgx.Tx, d Delivery, wait time.Duration, endpoint health.State) (released bool, err error) {
	tag, err := tx.Exec(ctx, `UPDATE deliveries SET claimed_by = NULL, claimed_until = NULL, next_attempt_at = greatest(next_attempt_at, clock_timestamp() + $4::interval),
		trigger = CASE WHEN $5 = 'manual' THEN 'manual' ELSE trigger END
		WHERE ticket_id = $1 AND seq = $2 AND claimed_by = $3 AND attempts = $6`, d.TicketID, d.Seq, d.ClaimedBy, wait, d.Trigger, d.Attempts)
	if err != nil || tag.RowsAffected() == 0 {
		return false, err
	}
	_, err = tx.Exec(ctx, `UPDATE callback_endpoints SET health = $2 WHERE id = $1`, d.EndpointID, endpoint.Forgo())
	return err == nil, err
}

// PassDelivery hands a claim to other workers after its endpoint could not be reached, because the
// fault may be in this worker's network. It requires another worker with a heartbeat within lease,
// and that no other worker has failed there too. If passed is false, the caller must call RecordAttempt.
func (s *Store) PassDelivery(ctx context.Context, d Delivery, lease time.Duration) (passed bool, err error) {
	err = s.changeEndpoint(ctx, d.EndpointID, func(tx pgx.Tx, e Endpoint) (err error) {
		var others bool
		var now time.Time
		if err := tx.QueryRow(ctx, `SELECT clock_timestamp(), EXISTS (SELECT FROM workers w WHERE w.id <> $2 AND `+execution.WorkerAlive+`)`, lease, d.ClaimedBy).Scan(&now, &others); err != nil || !others {
			return err
		}
		state, ours := e.Health.Missed(d.ClaimedBy, e.FailedAt, now.UTC())
		if !ours {
			return nil
		}
		if passed, err = releaseClaim(ctx, tx, d, 0, state); err != nil || !passed {
			return err
		}
		return s.outbox.Enqueue(ctx, tx, []approvals.Effect{approvals.Deliver{TicketID: d.TicketID, Seq: d.Seq}})
	})
	return passed && err == nil, err
}

// FreeDeliveries frees the claims of workers that are gone, and returns how many.
func (s *Store) FreeDeliveries(ctx context.Context) (int64, error) {
	tag, err := s.pool.Exec(ctx, `UPDATE deliveries d SET claimed_by = NULL, claimed_until = NULL
		WHERE d.claimed_by IS NOT NULL AND NOT EXISTS (SELECT FROM workers w WHERE w.id = d.claimed_by)`)
	return tag.RowsAffected(), pg.Classify(err)
}
