package execution

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/pg"
	"countersign/db/internal/tickets"
	"countersign/health"
)

// Lane is a limit on the calls to one upstream, or on those of one caller. All processes share it.
type Lane struct {
	// Upstream or Caller names it; exactly one of them is set.
	Upstream, Caller string
	// Slots is how many calls may be claimed at a time. Zero means no limit.
	Slots int
	// Limits are its rate limit and circuit breaker. The zero value has neither.
	Limits health.Limits
}

// Name identifies the lane, such as upstream/billing or caller/payroll-bot.
func (l Lane) Name() string {
	if l.Upstream != "" {
		return "upstream/" + l.Upstream
	}
	return "caller/" + l.Caller
}

// NoRoomError means that a limit does not admit a call yet. The ticket is unchanged and queued
// for that lane; see [Store.TakeWaiting].
type NoRoomError struct {
	// Lane is the name of the lane that is full.
	Lane string
	// Wait is how long its rate or its circuit breaker admits no call. Zero: all slots are taken.
	Wait time.Duration
	// Open reports whether the circuit breaker is open.
	Open bool
}

// Error implements error.
func (e *NoRoomError) Error() string {
	return e.Lane + " is at its limit and cannot start another call"
}

// DecideClaim computes the transition that claims a ticket; see [Store.Claim].
type DecideClaim func(t approvals.Ticket, unproven func() error, now time.Time) (approvals.Transition, error)

// Claim is Advance for the transition that claims a ticket for a call. The call must be admitted by every lane that
// lanes returns. lanes is called after claim, and the lanes are locked after the ticket, so only one of two claims for
// the last slot succeeds.
//
// claim may also begin the call: unproven returns what AdvanceProven would pass to it.
//
// A ticket that was approved before the database was restored is ended instead.
//
// Errors as for Advance, a *NoRoomError, ErrHalted, ErrLogHeld and notready.ErrLogUnchecked.
func (s *Store) Claim(ctx context.Context, id string, lanes func(approvals.Ticket) []Lane, claim DecideClaim) (approvals.Ticket, error) {
	c := s.provenChange(tickets.Ref{ID: id}, func(t approvals.Ticket, unproven func() error, stops *stopState, now time.Time) (approvals.Transition, error) {
		if tr, err := stops.endIfRestored(t, now); err != nil {
			return tr, err
		}
		return claim(t, unproven, now)
	})
	c.Hook.Write = func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
		if c.Refusal == nil && !c.Transition.Empty() {
			return enterLanes(ctx, tx, c, lanes(c.Transition.Ticket))
		}
		return nil
	}
	return tickets.Commit(ctx, s.tickets, c)
}

// enterLanes admits a claimed call to its lanes. If one is full, it discards the claim and queues
// the ticket for that lane.
func enterLanes(ctx context.Context, tx *tickets.Tx, c *tickets.Change, lanes []Lane) error {
	if len(lanes) == 0 {
		return nil
	}
	if !tx.Exclusive {
		c.Block()
		return nil
	}
	full, err := admit(ctx, tx, lanes)
	if err != nil || full == nil {
		return err
	}
	t := c.Transition.Ticket
	tx.Queue(`INSERT INTO lane_waiting (ticket_id, lane, caller, since, until) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (ticket_id) DO UPDATE SET lane = excluded.lane`, t.ID, full.Lane, t.Caller, t.ApprovedAt, t.ExecuteBy)
	c.Discard(full)
	return nil
}

// admit locks the lanes and counts a call in each, or returns the first that is full.
func admit(ctx context.Context, tx pgx.Tx, lanes []Lane) (*NoRoomError, error) {
	snapshot, err := lockLanes(ctx, tx, lanes)
	if err != nil {
		return nil, err
	}
	b := &pgx.Batch{}
	for _, l := range lanes {
		state := snapshot.health[l.Name()]
		if l.Slots > 0 && snapshot.claimed(l) >= l.Slots {
			return &NoRoomError{Lane: l.Name()}, nil
		}
		after, wait := state.Admit(snapshot.now, l.Limits)
		if wait > 0 {
			return &NoRoomError{Lane: l.Name(), Wait: wait, Open: state.Open(snapshot.now)}, nil
		}
		if err := queueHealth(b, l, state, after); err != nil {
			return nil, err
		}
	}
	if b.Len() == 0 {
		return nil, nil
	}
	return nil, tx.SendBatch(ctx, b).Close()
}

// laneSnapshot is the state of some lanes at one time.
type laneSnapshot struct {
	now    time.Time
	health map[string]health.State
	calls  []claimedCalls
}

// claimedCalls is the number of claimed calls from one caller to one upstream.
type claimedCalls struct {
	Upstream, Caller string
	N                int
}

func (k laneSnapshot) claimed(l Lane) (n int) {
	for _, c := range k.calls {
		ofLimitedCaller := l.Upstream == "" && c.Caller == l.Caller
		if c.Upstream == l.Upstream || ofLimitedCaller {
			n += c.N
		}
	}
	return n
}

// claimedByLane counts the running calls, with and without a ticket.
const claimedByLane = `SELECT upstream, caller, count(*) FROM (
	SELECT c.upstream, t.caller FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.claimed_by IS NOT NULL AND NOT ` + isRun + `
	UNION ALL SELECT upstream, caller FROM access_slots) running`

// lockLanes locks lanes in the order of their names, and then counts their claimed calls. It
// creates the rows of new lanes.
func lockLanes(ctx context.Context, tx pgx.Tx, lanes []Lane) (laneSnapshot, error) {
	names := make([]string, 0, len(lanes))
	counted := false
	for _, l := range lanes {
		names = append(names, l.Name())
		counted = counted || l.Slots > 0
	}
	slices.Sort(names)
	for {
		snapshot, err := lockExistingLanes(ctx, tx, names, lanes, counted)
		if err != nil || len(snapshot.health) == len(names) {
			return snapshot, err
		}
		if _, err := tx.Exec(ctx, `INSERT INTO upstream_lanes (name) SELECT unnest($1::text[]) ON CONFLICT DO NOTHING`, names); err != nil {
			return laneSnapshot{}, fmt.Errorf("create lanes: %w", err)
		}
	}
}

func lockExistingLanes(ctx context.Context, tx pgx.Tx, names []string, lanes []Lane, counted bool) (laneSnapshot, error) {
	snapshot := laneSnapshot{health: make(map[string]health.State, len(names))}
	b := &pgx.Batch{}
	b.Queue(`SELECT name, health FROM upstream_lanes WHERE name = ANY($1) ORDER BY name FOR UPDATE`, names).Query(snapshot.readHealth)
	if counted {
		upstream, caller := "", ""
		for _, l := range lanes {
			upstream, caller = cmp.Or(upstream, l.Upstream), cmp.Or(caller, l.Caller)
		}
		b.Queue(claimedByLane+` WHERE upstream = $1 OR caller = $2 GROUP BY 1, 2`, upstream, caller).Query(snapshot.readCalls)
	}
	b.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&snapshot.now) })
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return laneSnapshot{}, fmt.Errorf("lock lanes: %w", err)
	}
	return snapshot, nil
}

func (k *laneSnapshot) readHealth(rows pgx.Rows) error {
	var name string
	var state health.State
	_, err := pgx.ForEachRow(rows, []any{&name, &state}, func() error {
		k.health[name] = state
		state = health.State{}
		return nil
	})
	return err
}

func (k *laneSnapshot) readCalls(rows pgx.Rows) (err error) {
	k.calls, err = pgx.CollectRows(rows, pgx.RowToStructByPos[claimedCalls])
	return err
}

// queueHealth writes the health of a lane if it has changed.
func queueHealth(b *pgx.Batch, l Lane, before, after health.State) error {
	old, err := json.Marshal(before)
	if err != nil {
		return fmt.Errorf("encode health: %w", err)
	}
	now, err := json.Marshal(after)
	if err != nil {
		return fmt.Errorf("encode health: %w", err)
	}
	if string(old) != string(now) {
		b.Queue(`UPDATE upstream_lanes SET health = $2, updated_at = clock_timestamp() WHERE name = $1`, l.Name(), string(now))
	}
	return nil
}

// Verdict is how a finished call counts for the circuit breakers of its lanes.
type Verdict string

const (
	// Well counts as a success: the upstream worked, whatever its response was.
	Well Verdict = "well"
	// Unwell counts as a failure of the upstream.
	Unwell Verdict = "unwell"
	// Nothing does not count: the call was not made, or failed on this side.
	Nothing Verdict = "nothing"
)

func (v Verdict) apply(state health.State, now time.Time, l health.Limits) health.State {
	if v == Nothing {
		return state.Forgo()
	}
	return state.Done(v == Well, now, l)
}

// EndCall is Advance for the transition that ends a claimed call. It also records the verdict in the
// lanes that have a circuit breaker.
func (s *Store) EndCall(ctx context.Context, id string, lanes []Lane, v Verdict, decide tickets.Decide) (approvals.Ticket, error) {
	watched := withBreaker(lanes)
	if len(watched) == 0 {
		return s.tickets.Advance(ctx, tickets.Ref{ID: id}, decide)
	}
	return tickets.Commit(ctx, s.tickets, &tickets.Change{Ref: tickets.Ref{ID: id}, Decide: decide, Exclusive: true, Hook: tickets.Hook{
		Write: func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
			if c.Refusal == nil {
				return recordVerdict(ctx, tx, watched, v)
			}
			return nil
		},
	}})
}

// withBreaker returns a copy of the lanes that have a circuit breaker.
func withBreaker(lanes []Lane) []Lane {
	return slices.DeleteFunc(slices.Clone(lanes), func(l Lane) bool { return l.Limits.Breaker.Failures == 0 && l.Limits.Breaker.Percent == 0 })
}

func recordVerdict(ctx context.Context, tx pgx.Tx, lanes []Lane, v Verdict) error {
	for i := range lanes {
		lanes[i].Slots = 0 // skips counting the claimed calls
	}
	snapshot, err := lockLanes(ctx, tx, lanes)
	if err != nil {
		return err
	}
	b := &pgx.Batch{}
	for _, l := range lanes {
		state := snapshot.health[l.Name()]
		if err := queueHealth(b, l, state, v.apply(state, snapshot.now, l.Limits)); err != nil {
			return err
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, b).Close()
}

// TakeWaiting removes up to n tickets from the queue of a lane. Tickets of callers with the fewest claimed calls go
// first, then the earliest approvals. Enqueue or claim each returned ticket; otherwise it waits for the sweeper.
func (s *Store) TakeWaiting(ctx context.Context, lane string, n int) ([]string, error) {
	var out []string
	b := &pgx.Batch{} // one transaction: after the lock, every refused claim is in the queue
	b.Queue(`SELECT 1 FROM upstream_lanes WHERE name = $1 FOR UPDATE`, lane)
	b.Queue(takeWaiting, lane, n).Query(func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return out, pg.Classify(s.pool.SendBatch(ctx, b).Close())
}

// TakeOverdue removes up to n queued tickets whose execution deadline has passed. Enqueue a job for each: its claim
// ends the ticket.
func (s *Store) TakeOverdue(ctx context.Context, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `DELETE FROM lane_waiting WHERE ticket_id IN (
		SELECT ticket_id FROM lane_waiting WHERE until < statement_timestamp() ORDER BY until LIMIT $1) RETURNING ticket_id`, n)
}

// takeWaiting reads only the first tickets of each caller, however long the queue is.
const takeWaiting = `
	WITH RECURSIVE callers (name) AS (
		(SELECT caller FROM lane_waiting WHERE lane = $1 ORDER BY caller LIMIT 1)
		UNION ALL
		SELECT (SELECT caller FROM lane_waiting WHERE lane = $1 AND caller > name ORDER BY caller LIMIT 1) FROM callers WHERE name IS NOT NULL
	), busy AS (
		SELECT t.caller, count(*) AS n FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.claimed_by IS NOT NULL AND NOT ` + isRun + ` AND $1 IN ('upstream/' || c.upstream, 'caller/' || t.caller) GROUP BY 1
	), first AS (
		SELECT w.ticket_id, w.since, coalesce(b.n, 0) + row_number() OVER (PARTITION BY w.caller ORDER BY w.since, w.ticket_id) AS turn
		FROM callers CROSS JOIN LATERAL (
			SELECT * FROM lane_waiting WHERE lane = $1 AND caller = callers.name ORDER BY since, ticket_id LIMIT $2) w
		LEFT JOIN busy b ON b.caller = w.caller
	), taken AS (
		DELETE FROM lane_waiting WHERE ticket_id IN (SELECT ticket_id FROM first ORDER BY turn, since, ticket_id LIMIT $2) RETURNING ticket_id
	)
	SELECT ticket_id FROM taken JOIN first USING (ticket_id) ORDER BY turn, since, ticket_id`

// Line is the queue of a lane.
type Line struct {
	// Lane is its name. Waiting counts its tickets, up to 1,000, and Claimed the calls in progress.
	Lane             string
	Waiting, Claimed int
	// Health is the state of the lane's rate limit and circuit breaker.
	Health health.State
}

// Room returns how many queued calls could start now, up to limit, and how long the next one must wait. The wait is
// zero if it is not known.
func (l Line) Room(lane Lane, now time.Time, limit int) (n int, wait time.Duration) {
	limit = min(limit, l.Waiting)
	for state := l.Health; n < limit; n++ {
		if lane.Slots > 0 && l.Claimed+n >= lane.Slots {
			return n, 0
		}
		if state, wait = state.Admit(now, lane.Limits); wait > 0 {
			return n, wait
		}
	}
	return n, 0
}

// Lines lists the lanes that have queued tickets, and returns the database's time.
func (s *Store) Lines(ctx context.Context) (out []Line, now time.Time, err error) {
	snapshot := laneSnapshot{}
	b := &pgx.Batch{}
	b.Queue(`WITH RECURSIVE lanes (name) AS (
			(SELECT lane FROM lane_waiting ORDER BY lane LIMIT 1)
			UNION ALL SELECT (SELECT lane FROM lane_waiting WHERE lane > name ORDER BY lane LIMIT 1) FROM lanes WHERE name IS NOT NULL
		)
		SELECT w.name, (SELECT count(*) FROM (SELECT FROM lane_waiting WHERE lane = w.name LIMIT 1000) first), 0, coalesce(l.health, '{}')
		FROM lanes w LEFT JOIN upstream_lanes l ON l.name = w.name WHERE w.name IS NOT NULL ORDER BY w.name`).Query(func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Line])
		return err
	})
	b.Queue(claimedByLane + ` WHERE EXISTS (SELECT FROM lane_waiting) GROUP BY 1, 2`).Query(snapshot.readCalls)
	b.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, time.Time{}, pg.Classify(fmt.Errorf("list lane queues: %w", err))
	}
	for i, l := range out {
		for _, c := range snapshot.calls {
			if l.Lane == (Lane{Upstream: c.Upstream}).Name() || l.Lane == (Lane{Caller: c.Caller}).Name() {
				out[i].Claimed += c.N
			}
		}
	}
	return out, now, nil
}

// ForgetWaiting removes tickets that no longer wait for a call from the queues.
func (s *Store) ForgetWaiting(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM lane_waiting w USING tickets t
		WHERE t.id = w.ticket_id AND (t.state NOT IN ('approved', 'executing') OR t.claimed_by IS NOT NULL)`)
	return pg.Classify(err)
}
