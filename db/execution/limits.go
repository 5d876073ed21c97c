package execution

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// Lane is a limit on the calls to one upstream, or on those of one caller. All processes share it.
type Lane struct {
	// Upstream or Caller names it; exactly one of them is set.
	Upstream, Caller string
	// Slots is how many calls may be claimed at a time. Zero means no limit.
	Slots int
	// Limits are its rate limit and circuit breaker. The zero value has neither.
	Limits health.Limits
	// Pausable selects the upstream's second lane, which a 401 or a rate limit pauses. It has no other limit, and allowed calls skip it.
	Pausable bool
	// PauseFor makes [Store.EndAttempt] pause the lane. With Probe, the lane then admits one call per pause, until a call ends
	// with EndProbes.
	PauseFor         time.Duration
	Probe, EndProbes bool
	// FailsAtOnce marks a call that does not outlast an outage. No incident counts it as waiting.
	FailsAtOnce bool
	// order is the name of an [OrderLane].
	order string
	// unrejected means that the call which enters the lane has not had a 401.
	unrejected bool
}

// Name identifies the lane, such as upstream/billing or caller/payroll-bot.
func (l Lane) Name() string {
	switch {
	case l.order != "":
		return l.order
	case l.Pausable:
		return "paused/" + l.Upstream
	case l.Upstream != "":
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
	// Reason says which limit it is.
	Reason approvals.Delay
}

// Error implements error.
func (e *NoRoomError) Error() string {
	return e.Lane + " is at its limit and cannot start another call"
}

// enterLanes admits a claimed call to its lanes. If one is full, it discards the claim and queues
// the ticket for that lane.
func enterLanes(ctx context.Context, tx *tickets.Tx, c *tickets.Change, lanes []Lane, place placeInOrder) error {
	t := c.Before
	limits := slices.DeleteFunc(slices.Clone(lanes), Lane.isOrder)
	ordered := len(limits) < len(lanes)
	switch {
	case !tx.Exclusive && (len(limits) > 0 || ordered && !place.certain(t)):
		c.Block()
		return nil
	case ordered && place.behind:
		queue(tx, c, &NoRoomError{Lane: orderLaneName(t), Reason: approvals.DelayOrder}, true)
		return nil
	case len(limits) == 0:
		return nil
	}
	older, err := yieldsOnlySlot(ctx, tx, t, limits)
	if err != nil {
		return err
	}
	for i := range limits {
		limits[i].unrejected = !slices.ContainsFunc(t.Attempts, func(a approvals.Attempt) bool { return a.Status() == http.StatusUnauthorized })
	}
	full, err := admit(ctx, tx, limits, func(l Lane, state health.State, now time.Time) (bool, error) {
		if l.Pausable {
			return yieldsAfterPause(ctx, tx, t, state, now)
		}
		return older && l.Slots > 0 && l.Upstream != "", nil
	})
	if full != nil {
		queue(tx, c, full, !limits[0].FailsAtOnce)
	}
	return err
}

// queue discards a claim, and queues its ticket for the lane that is full.
func queue(tx *tickets.Tx, c *tickets.Change, full *NoRoomError, outlasts bool) {
	t := c.Before
	since := turnOf(t)
	if full.Reason == approvals.DelayOrder {
		since = t.ReadyAt()
	} else if full.Reason == approvals.DelayRejected && len(t.Attempts) == 0 {
		since = since.Add(-untriedLead)
	}
	tx.Queue(`INSERT INTO lane_waiting (ticket_id, lane, caller, since, until) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (ticket_id) DO UPDATE SET lane = excluded.lane, since = excluded.since, until = excluded.until`,
		t.ID, full.Lane, t.Caller, since, t.ExecuteBy)
	queueDelay(tx.Queue, t.ID, full.Reason, outlasts)
	c.Discard(full)
}

// yieldCheck reports whether a call must leave the room in a lane to another call.
type yieldCheck func(l Lane, state health.State, now time.Time) (bool, error)

// admit locks the lanes and counts a call in each, or returns the first that is full. yields may be nil.
func admit(ctx context.Context, tx pgx.Tx, lanes []Lane, yields yieldCheck) (*NoRoomError, error) {
	snapshot, err := lockLanes(ctx, tx, lanes)
	if err != nil {
		return nil, err
	}
	b := &pgx.Batch{}
	for _, l := range lanes {
		state := l.withSpareProbe(snapshot.health[l.Name()])
		after, wait := state.Admit(snapshot.now, l.Limits)
		reason := l.delay(state, wait, snapshot.now)
		if l.Slots > 0 && snapshot.claimed(l) >= l.Slots {
			return &NoRoomError{Lane: l.Name(), Reason: reason}, nil
		}
		if wait > 0 {
			return &NoRoomError{Lane: l.Name(), Wait: wait, Open: state.Open(snapshot.now), Reason: reason}, nil
		}
		if yields != nil {
			if yes, err := yields(l, state, snapshot.now); yes || err != nil {
				return &NoRoomError{Lane: l.Name(), Reason: reason}, err
			}
		}
		if err := queueHealth(b, l, snapshot.health[l.Name()], after); err != nil {
			return nil, err
		}
	}
	if b.Len() == 0 {
		return nil, nil
	}
	return nil, tx.SendBatch(ctx, b).Close()
}

// delay names the limit that keeps a call out of the lane. wait comes from [health.State.Admit].
func (l Lane) delay(state health.State, wait time.Duration, now time.Time) approvals.Delay {
	switch {
	case l.Pausable && state.ProbeEvery > 0:
		return approvals.DelayRejected
	case l.Pausable:
		return approvals.DelayPaused
	case l.Upstream == "":
		return approvals.DelayCaller
	case state.Blocks(now, l.Limits.Breaker):
		return approvals.DelayBreaker
	case wait > 0:
		return approvals.DelayRate
	}
	return approvals.DelayConcurrency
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

func (s laneSnapshot) claimed(l Lane) (n int) {
	for _, c := range s.calls {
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

func (s *laneSnapshot) readHealth(rows pgx.Rows) error {
	var name string
	var state health.State
	_, err := pgx.ForEachRow(rows, []any{&name, &state}, func() error {
		s.health[name] = state
		state = health.State{}
		return nil
	})
	return err
}

func (s *laneSnapshot) readCalls(rows pgx.Rows) (err error) {
	s.calls, err = pgx.CollectRows(rows, pgx.RowToStructByPos[claimedCalls])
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

// CallHealth is how a finished call counts for the circuit breakers of its lanes.
type CallHealth string

const (
	// Well counts as a success: the upstream worked, whatever its response was.
	Well CallHealth = "well"
	// Unwell counts as a failure of the upstream.
	Unwell CallHealth = "unwell"
	// Nothing does not count: the call was not made, or failed on this side.
	Nothing CallHealth = "nothing"
)

func (v CallHealth) apply(state health.State, now time.Time, l health.Limits) health.State {
	if v == Nothing {
		return state.Forgo()
	}
	return state.Done(v == Well, now, l)
}

// withBreaker returns a copy of the lanes that have a circuit breaker.
func withBreaker(lanes []Lane) []Lane {
	return slices.DeleteFunc(slices.Clone(lanes), func(l Lane) bool { return l.Limits.Breaker.Failures == 0 && l.Limits.Breaker.Percent == 0 })
}

func recordHealth(ctx context.Context, tx pgx.Tx, lanes []Lane, v CallHealth) error {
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
