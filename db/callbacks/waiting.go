package callbacks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// Waiting identifies a delivery that is due and that no worker is sending.
type Waiting struct {
	TicketID string
	Seq      int64
}

// maxPerEndpoint is how many deliveries of one endpoint WaitingDeliveries returns.
const maxPerEndpoint = 100

// WaitingDeliveries lists unclaimed deliveries that have been due for longer than grace and that their endpoint accepts
// now. Each endpoint gets as many as it has free slots. The list is round-robin, so no endpoint starves another. It
// also has the deliveries of endpoints that left the configuration, whatever their state, so that they can be given up.
//
// terms returns the configuration of an endpoint, given a delivery's caller and URL.
func (s *Store) WaitingDeliveries(ctx context.Context, grace time.Duration, limit int, terms func(Delivery) Terms) ([]Waiting, error) {
	backlogged, err := s.backloggedEndpoints(ctx, grace)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list endpoints with due deliveries: %w", err))
	}
	ids, slots := []string{}, []int{}
	for _, o := range sampleFailing(backlogged) {
		if n := o.freeSlots(terms(Delivery{Caller: o.endpoint.Caller, URL: o.endpoint.Origin})); n > 0 {
			ids, slots = append(ids, o.endpoint.ID), append(slots, n)
		}
	}
	return pg.All(ctx, s.pool, "list waiting deliveries", pgx.RowToStructByPos[Waiting], `SELECT ticket_id, seq FROM (
			SELECT d.ticket_id, d.seq, d.next_attempt_at, row_number() OVER (PARTITION BY r.id ORDER BY d.next_attempt_at) AS turn
			FROM unnest($2::text[], $3::integer[]) AS r(id, room)
			CROSS JOIN LATERAL (SELECT * FROM deliveries d WHERE d.endpoint_id = r.id AND `+dueUnclaimed+` ORDER BY d.next_attempt_at LIMIT r.room) d
			UNION ALL
			(SELECT d.ticket_id, d.seq, d.next_attempt_at, row_number() OVER (ORDER BY d.next_attempt_at)
			FROM deliveries d WHERE d.endpoint_id IS NULL AND `+dueUnclaimed+` ORDER BY d.next_attempt_at LIMIT $4) -- older ones
		) w ORDER BY turn, next_attempt_at LIMIT $4`, grace, ids, slots, limit)
}

// minFailingSample is the smallest sample of failing endpoints.
const minFailingSample = 8

// sampleFailing keeps all healthy endpoints and a random tenth of the failing ones, at least minFailingSample.
// Otherwise all hanging endpoints would be tried at once, and would delay the healthy ones.
func sampleFailing(backlogged []backloggedEndpoint) []backloggedEndpoint {
	failing := func(o backloggedEndpoint) bool { return o.endpoint.Failures > 0 }
	healthy := slices.DeleteFunc(slices.Clone(backlogged), failing)
	sample := slices.DeleteFunc(backlogged, func(o backloggedEndpoint) bool { return !failing(o) })
	rand.Shuffle(len(sample), func(i, j int) { sample[i], sample[j] = sample[j], sample[i] }) //nolint:gosec // a sample, not a secret
	return append(healthy, sample[:min(len(sample), max(minFailingSample, len(sample)/10))]...)
}

// DueAt lists up to n unclaimed due deliveries of an endpoint, longest-due first. It does not check whether the
// endpoint accepts them; ClaimDelivery does.
func (s *Store) DueAt(ctx context.Context, endpointID string, n int) ([]Waiting, error) {
	return pg.All(ctx, s.pool, "list the due deliveries of "+endpointID, pgx.RowToStructByPos[Waiting], `SELECT ticket_id, seq FROM deliveries d WHERE endpoint_id = $2 AND `+dueUnclaimed+`
		ORDER BY next_attempt_at LIMIT $3`, time.Duration(0), endpointID, n)
}

// dueUnclaimed matches a delivery d that is unclaimed and has been due for longer than $1. It uses statement_timestamp,
// which can bound an index scan.
const dueUnclaimed = `d.state = 'pending' AND d.next_attempt_at <= statement_timestamp() - $1::interval
	AND (d.claimed_until IS NULL OR d.claimed_until <= statement_timestamp())`

// backloggedEndpoint is an endpoint that has unclaimed due deliveries.
type backloggedEndpoint struct {
	endpoint Endpoint
	sending  int
	now      time.Time
}

func (s *Store) backloggedEndpoints(ctx context.Context, grace time.Duration) ([]backloggedEndpoint, error) {
	rows, err := s.pool.Query(ctx, `SELECT `+endpointColumns+`, (SELECT count(*) FROM deliveries c
			WHERE c.endpoint_id = e.id AND c.claimed_by IS NOT NULL AND c.claimed_until > statement_timestamp()), statement_timestamp()
		FROM callback_endpoints e WHERE EXISTS (SELECT FROM deliveries d WHERE d.endpoint_id = e.id AND `+dueUnclaimed+`)`, grace)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (o backloggedEndpoint, err error) {
		o.endpoint, err = scanEndpointAnd(r, &o.sending, &o.now)
		return o, err
	})
}

// freeSlots returns how many more deliveries the endpoint accepts now.
func (o backloggedEndpoint) freeSlots(t Terms) (n int) {
	if !t.Listed {
		return maxPerEndpoint // the worker gives them up
	}
	for e := o.endpoint; n < maxPerEndpoint; n++ {
		state, admission, _ := checkEndpoint(e, t, o.sending+n, o.now)
		if admission != Admitted {
			return n
		}
		e.Health = state
	}
	return n
}
