package execution

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// A 401 or a rate limit pauses an upstream's approved calls. It may concern only one object, so the calls take turns after
// each pause.

// turnOf returns a call's place in a queue. An attempt moves the call to the end.
func turnOf(t approvals.Ticket) time.Time {
	if t.ExecutionStartedAt.IsZero() {
		return t.ReadyAt()
	}
	return t.ExecutionStartedAt
}

// untriedLead puts the calls without an attempt before those that have had a 401, whose probe would show less. It is longer
// than any call waits.
const untriedLead = 48 * time.Hour

// yieldFor is how long after a pause a call leaves the turn to others. It bounds the harm of a call that does not come.
const yieldFor = 3 * time.Second

// earlierTurnSQL looks for a call to the upstream $1 that the pause has delayed, and whose turn is before $2.
var earlierTurnSQL = `SELECT EXISTS (SELECT` + CurrentDelays + ` AND d.reason = ANY($3) AND ` + holdsPlace("d") + `
	AND EXISTS (SELECT` + tickets.From + `WHERE t.id = d.ticket_id AND c.upstream = $1
		AND coalesce(t.execution_started_at, greatest(t.approved_at, c.not_before)) < $2 OFFSET 0))`

// yieldsAfterPause reports whether a call that has had an attempt must let another call go first. The order of the queue is
// not enough, because the call's own job or request tries as soon as the pause ends.
func yieldsAfterPause(ctx context.Context, tx pgx.Tx, t approvals.Ticket, state health.State, now time.Time) (yields bool, err error) {
	if len(t.Attempts) > 0 && now.Before(state.PausedUntil.Add(yieldFor)) {
		paused := []approvals.Delay{approvals.DelayPaused, approvals.DelayRejected}
		err = tx.QueryRow(ctx, earlierTurnSQL, t.Call.Upstream, turnOf(t), paused).Scan(&yields)
	}
	return yields, err
}

// limitedUntil is the end of the pause that the upstream has asked for, or NULL. Probes keep it apart from their own pause.
const limitedUntil = `(health->>CASE WHEN health ? 'probe_every' THEN 'limited_until' ELSE 'paused_until' END)::timestamptz`

// pause applies PauseFor, Probe and EndProbes. It never shortens a pause that the upstream asked for.
func pause(ctx context.Context, tx pgx.Tx, lanes []Lane) error {
	const set = `UPDATE upstream_lanes SET updated_at = clock_timestamp(), health = jsonb_strip_nulls(jsonb_build_object(`
	const longer = `'paused_until', greatest(clock_timestamp() + $2::interval, ` + limitedUntil + `)`
	for _, l := range lanes {
		var err error
		switch {
		case l.PauseFor > 0 && l.Probe:
			_, err = tx.Exec(ctx, set+longer+`, 'limited_until', `+limitedUntil+`, 'probe_every', $3::bigint,
				'spare_probe', health ? 'spare_probe' OR NOT health ? 'probe_every' OR NULL)) WHERE name = $1`, l.Name(), l.PauseFor, int64(l.PauseFor))
		case l.PauseFor > 0:
			_, err = tx.Exec(ctx, set+longer+`)) WHERE name = $1`, l.Name(), l.PauseFor)
		case l.EndProbes:
			_, err = tx.Exec(ctx, set+`'paused_until', `+limitedUntil+`)) WHERE name = $1 AND health ? 'probe_every'`, l.Name())
		}
		if err != nil {
			return fmt.Errorf("change the pause of %s: %w", l.Name(), err)
		}
	}
	return nil
}

// withSpareProbe lets the first call that has not had a 401 probe at once. It shows whether the 401 concerned only one call.
func (l Lane) withSpareProbe(state health.State) health.State {
	if l.unrejected && state.SpareProbe {
		state.PausedUntil, state.SpareProbe = state.LimitedUntil, false
	}
	return state
}
