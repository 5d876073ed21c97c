package callbacks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
	"countersign/internal/envelope"
)

const (
	// claimWorkers is how many endpoints are served at once, and maxClaims the size of a batch.
	claimWorkers = 4
	maxClaims    = 32
	// unreadableDelay is how long a delivery is postponed if its payload cannot be decrypted.
	unreadableDelay = 5 * time.Minute
)

// claimRequest is a call of ClaimDelivery, and its result.
type claimRequest struct {
	wanted     Wanted
	endpointID string
	worker     string
	terms      func(Delivery) Terms

	claim DeliveryClaim
}

// newClaimBatcher batches claims by endpoint. One transaction takes the endpoint's lock for the
// whole batch, and a locked endpoint does not delay the batches of others.
func (s *Store) newClaimBatcher() *batch.Batcher[*claimRequest] {
	run := func(ctx context.Context, requests []*claimRequest) error {
		return pg.Retry(ctx, func() error {
			return pg.InLazyTx(ctx, s.shared, func(tx *pg.LazyTx) error { return s.claimAll(ctx, tx, requests) })
		})
	}
	return batch.New(batch.Config[*claimRequest]{
		Run: run, Workers: claimWorkers, MaxSize: maxClaims, Timeout: pg.BatchTimeout, Fatal: pg.Unavailable, PerKey: true, AwaitResult: true,
		Logger: pg.BatchLog(s.log, "callback claims"),
	})
}

// endpointQueue is an endpoint and the deliveries that a batch may claim there, read under its lock.
type endpointQueue struct {
	endpoint Endpoint // zero if it has no row yet
	sending  int
	now      time.Time
	// deliveries has the longest-due deliveries first, then the named ones. Each appears once.
	deliveries []*DeliveryClaim

	writes pgx.Batch
	leases pg.Columns
}

// If Postgres crashes and loses a lease, the callback is sent again, which receivers must expect anyway. So the commit does not
// wait for the disk. A synchronous standby must have the payload's event, though, and this commit is the cheapest way to wait for it.
var leaseDeliveries = pg.NewBulk(`UPDATE deliveries d SET claimed_by = u.worker, claimed_until = u.until, trigger = 'auto'
	FROM $rows WHERE d.ticket_id = u.ticket_id AND d.seq = u.seq
	RETURNING CASE WHEN current_setting('synchronous_standby_names') = '' THEN set_config('synchronous_commit', 'off', true) END`,
	`ticket_id text, seq bigint, worker text, until timestamptz`)

// claimAll decides the claims of one endpoint in order, and writes the leases.
func (s *Store) claimAll(ctx context.Context, tx *pg.LazyTx, requests []*claimRequest) error {
	q, err := lockEndpointQueue(ctx, tx, requests)
	if err != nil {
		return err
	}
	for _, r := range requests {
		d := q.find(r.wanted)
		if d == nil {
			r.claim = DeliveryClaim{Admission: NothingDue}
			continue
		}
		r.claim = d.at(q.now)
		if r.claim.Admission != Admitted {
			continue
		}
		switch terms := r.terms(d.Delivery); {
		case !terms.Listed:
			r.claim.Endpoint, r.claim.Admission = q.endpoint, Unlisted
		case q.endpoint.ID == "": // nothing is leased yet, so start again with a row to lock
			if err := insertEndpoint(ctx, tx, d.Delivery, terms); err != nil {
				return err
			}
			return s.claimAll(ctx, tx, requests)
		default:
			r.claim, err = s.lease(q, d, r.worker, terms)
			if err != nil {
				return err
			}
		}
	}
	if len(q.leases) > 0 {
		leaseDeliveries.Queue(&q.writes, q.leases)
	}
	tx.Last = q.writes
	return nil
}

// lease claims a due delivery if the endpoint accepts one more. It updates q and d for the later
// claims of the batch.
func (s *Store) lease(q *endpointQueue, d *DeliveryClaim, worker string, terms Terms) (c DeliveryClaim, err error) {
	c = d.at(q.now)
	c.Endpoint = q.endpoint
	if d.stored.noEndpoint {
		q.writes.Queue(`UPDATE deliveries SET endpoint_id = $3 WHERE ticket_id = $1 AND seq = $2`, d.TicketID, d.Seq, d.EndpointID)
	}
	health, admission, wait := checkEndpoint(q.endpoint, terms, q.sending, q.now)
	c.Admission, c.Wait = admission, wait
	if admission != Admitted {
		return c, nil
	}
	c.Payload, err = s.payload(c.Delivery, c.stored)
	if errors.Is(err, envelope.ErrSealed) {
		c.Admission, d.NextAttemptAt = Unreadable, q.now.Add(unreadableDelay)
		q.writes.Queue(`UPDATE deliveries SET next_attempt_at = $3 WHERE ticket_id = $1 AND seq = $2`, d.TicketID, d.Seq, d.NextAttemptAt)
		return c, nil
	} else if err != nil {
		return c, err
	}
	c.ClaimedBy, c.ClaimedUntil = worker, q.now.Add(terms.Lease)
	d.ClaimedBy, d.ClaimedUntil = c.ClaimedBy, c.ClaimedUntil
	q.leases.Add(c.TicketID, c.Seq, c.ClaimedBy, c.ClaimedUntil)
	if terms.limits(q.endpoint).Rate.Limited() || !q.endpoint.Health.OpenUntil.IsZero() {
		q.writes.Queue(`UPDATE callback_endpoints SET health = $2 WHERE id = $1`, c.EndpointID, health)
	}
	q.endpoint.Health = health
	q.sending++
	return c, nil
}

// find returns the wanted delivery, or nil.
func (q *endpointQueue) find(w Wanted) *DeliveryClaim {
	i := slices.IndexFunc(q.deliveries, func(d *DeliveryClaim) bool {
		if w.EndpointID != "" {
			return checkDue(d.Delivery, q.now) == Admitted
		}
		return d.TicketID == w.TicketID && d.Seq == w.Seq
	})
	if i < 0 {
		return nil
	}
	return q.deliveries[i]
}

const claimableDeliveries = `SELECT ` + deliveryColumns + payloadColumns + `, d.endpoint_id IS NULL,
	coalesce((SELECT traceparent FROM traces WHERE ticket_id = d.ticket_id), ''), ` + countActiveClaims + `, clock_timestamp()` + fromDeliveries

// lockEndpointQueue locks the endpoint of a batch. Later statements of the same round trip read the
// deliveries, so that they see the state after the wait for the lock.
func lockEndpointQueue(ctx context.Context, tx pgx.Tx, requests []*claimRequest) (*endpointQueue, error) {
	q, id := &endpointQueue{}, requests[0].endpointID
	var named pg.Columns
	wantsNext := false
	for _, r := range requests {
		r.claim = DeliveryClaim{}
		if r.wanted.EndpointID == "" {
			named.Add(r.wanted.TicketID, r.wanted.Seq)
		} else {
			wantsNext = true
		}
	}
	collect := pg.EachRow(q.scanClaimable, func(d *DeliveryClaim) {
		if q.find(Wanted{TicketID: d.TicketID, Seq: d.Seq}) == nil {
			q.deliveries = append(q.deliveries, d)
		}
	})
	b := &pgx.Batch{}
	b.Queue(`SELECT `+endpointColumns+` FROM callback_endpoints e WHERE e.id = $1 FOR NO KEY UPDATE`, id).
		Query(pg.EachRow(scanEndpoint, func(e Endpoint) { q.endpoint = e }))
	if wantsNext { // statement_timestamp, unlike clock_timestamp, can bound an index scan
		b.Queue(claimableDeliveries+`WHERE d.endpoint_id = $1 AND d.state = 'pending' AND d.next_attempt_at <= statement_timestamp()
			AND (d.claimed_until IS NULL OR d.claimed_until <= clock_timestamp()) ORDER BY d.next_attempt_at LIMIT $2`, id, len(requests)).Query(collect)
	}
	if len(named) > 0 {
		// This forces one index lookup per key. A join that was planned on a small table would read all of it.
		b.Queue(`SELECT one.* FROM unnest($2::text[], $3::bigint[]) AS w(ticket_id, seq),
			LATERAL (`+claimableDeliveries+`WHERE d.ticket_id = w.ticket_id AND d.seq = w.seq OFFSET 0) one`, id, named[0], named[1]).Query(collect)
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("lock endpoint %s: %w", id, err)
	}
	q.now = q.now.UTC()
	return q, nil
}

// scanClaimable scans a delivery, and sets what each row repeats about the endpoint.
func (q *endpointQueue) scanClaimable(row pgx.CollectableRow) (_ *DeliveryClaim, err error) {
	c := &DeliveryClaim{}
	c.Delivery, err = scanDeliveryAnd(row, append(c.stored.targets(), &c.stored.noEndpoint, &c.Traceparent, &q.sending, &q.now)...)
	return c, err
}

// insertEndpoint creates the row of an endpoint that so far exists only in the configuration.
func insertEndpoint(ctx context.Context, tx pgx.Tx, d Delivery, terms Terms) error {
	verification := Unverified
	if terms.Waived {
		verification = Waived
	}
	_, err := tx.Exec(ctx, `INSERT INTO callback_endpoints (id, caller, origin, probe_url, verification, verify_due_at)
		VALUES ($1, $2, $3, $4, $5, CASE WHEN $5 = 'unverified' THEN clock_timestamp() END) ON CONFLICT (id) DO NOTHING`,
		d.EndpointID, d.Caller, originOf(d.URL), d.URL, verification)
	if err != nil {
		return fmt.Errorf("create endpoint %s: %w", d.EndpointID, err)
	}
	return nil
}
