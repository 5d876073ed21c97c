package execution

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// AccessSlot is the place of a call without a ticket in its lanes.
type AccessSlot struct {
	// ID is unique to the call. Worker is the process that makes it.
	ID               uuid.UUID
	Worker           string
	Upstream, Caller string
	Lanes            []Lane
}

func (a AccessSlot) counted() bool {
	return slices.ContainsFunc(a.Lanes, func(l Lane) bool { return l.Slots > 0 })
}

// AdmitAccess admits a call without a ticket to its lanes, or returns a *NoRoomError. Queued tickets go first, so that
// a stream of reads cannot keep an approved call waiting. Call ReleaseAccess afterwards, even after ErrUnavailable.
func (s *Store) AdmitAccess(ctx context.Context, slot AccessSlot) error {
	return pg.Classify(pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		full, err := admit(ctx, tx, slot.Lanes, nil)
		if err == nil && full == nil {
			full, err = laneWithQueue(ctx, tx, slot.Lanes)
		}
		switch {
		case err != nil:
			return err
		case full != nil:
			return full
		case !slot.counted():
			return nil
		}
		_, err = tx.Exec(ctx, `INSERT INTO access_slots (id, worker, upstream, caller) VALUES ($1, $2, $3, $4)`, slot.ID, slot.Worker, slot.Upstream, slot.Caller)
		return err
	}))
}

// laneWithQueue returns a lane for which tickets are queued, or nil.
func laneWithQueue(ctx context.Context, tx pgx.Tx, lanes []Lane) (full *NoRoomError, err error) {
	names := make([]string, len(lanes))
	for i, l := range lanes {
		names[i] = l.Name()
	}
	var name *string
	if err := tx.QueryRow(ctx, `SELECT (SELECT lane FROM lane_waiting WHERE lane = ANY($1) LIMIT 1)`, names).Scan(&name); err != nil {
		return nil, fmt.Errorf("look for queued calls: %w", err)
	}
	if name != nil {
		full = &NoRoomError{Lane: *name}
	}
	return full, nil
}

// ReleaseAccess frees the slot, and records the call's health in the lanes that have a circuit breaker.
func (s *Store) ReleaseAccess(ctx context.Context, slot AccessSlot, v CallHealth) error {
	if slot.counted() {
		if _, err := s.pool.Exec(ctx, `DELETE FROM access_slots WHERE id = $1`, slot.ID); err != nil {
			return pg.Classify(fmt.Errorf("free the slot of a call: %w", err))
		}
	}
	watched := withBreaker(slot.Lanes)
	if len(watched) == 0 {
		return nil
	}
	return pg.Classify(pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return recordHealth(ctx, tx, watched, v) }))
}
