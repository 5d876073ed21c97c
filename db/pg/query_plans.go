package pg

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/internal/deadline"
)

const (
	// A connection discards its plans after it has been in use for firstReplan, and again whenever its time in use has
	// grown by the factor replanGrowth. With [PoolConfig.Replan], it discards them after each frequentReplan of use.
	firstReplan    = time.Second
	replanGrowth   = 3
	frequentReplan = 250 * time.Millisecond
)

// replanner discards the outdated query plans of a pool's connections.
type replanner struct{ often bool }

// planState is what a replanner knows about one connection.
type planState struct {
	acquired time.Time
	// used is how long the connection has been in use. Its plans are outdated once that reaches replanAt.
	used, replanAt time.Duration
}

const plansKey = "countersign plans"

//nolint:forbidigo // an age, never stored
func (p replanner) acquire(_ context.Context, conn *pgx.Conn) (bool, error) {
	data, now := conn.PgConn().CustomData(), time.Now()
	state, ok := data[plansKey].(*planState)
	if !ok {
		state = &planState{replanAt: p.nextReplan(0)}
		data[plansKey] = state
	}
	state.acquired = now
	return true, nil
}

// nextReplan returns the time in use at which the plans that are made now are outdated.
func (p replanner) nextReplan(used time.Duration) time.Duration {
	if p.often {
		return used + frequentReplan
	}
	return max(firstReplan, replanGrowth*used)
}

// discardIfDue discards the plans of a released connection if they are due. A plan suits the table sizes at the time it was
// made, and Postgres replans only after it analyzes a table, about a minute after it grew. Until then, a bad plan may
// scan a whole index for each ticket. Such a plan keeps its connection in use, so it is soon discarded. A connection with
// little work keeps its plans, because making them again would cost more than that work.
//
//nolint:forbidigo // an age, never stored
func (p replanner) discardIfDue(conn *pgx.Conn) bool {
	state, ok := conn.PgConn().CustomData()[plansKey].(*planState)
	if !ok {
		return true
	}
	state.used += time.Since(state.acquired)
	if state.used < state.replanAt {
		return true
	}
	state.replanAt = p.nextReplan(state.used)
	ctx, cancel := context.WithTimeout(context.Background(), deadline.Of(5*time.Second))
	defer cancel()
	_, err := conn.Exec(ctx, "DISCARD PLANS")
	return err == nil
}

// UnindexedState is the column state, written so that no index matches it. Use it in statements that find rows by key. The
// partial indexes of pending work are usually empty, so the planner would prefer them to the key, and then scan the
// whole backlog for each row while Slack or a receiver is down.
const UnindexedState = `(state || '')`
