package tickets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"countersign/db/pg"
	"countersign/internal/call/repeat"
	"countersign/internal/concurrency/sleep"
)

// A client that has timed out can retry before its first request has recorded that it left, and a process that dies never
// records that. So a submit that finds the same call unfinished, and its request still connected, probes that request: it
// shortens the lease, and waits until the request renews it, departs or lets it lapse.

const (
	// departureWithin is how long a request usually takes to record its departure.
	departureWithin = repeat.ShortestTimeout
	// probeLease is short enough that the next renewal extends it.
	probeLease = 4 * repeat.RenewEvery
)

var errLookAgain = errors.New("the request of the same call may just have ended")

// mustLookAgain reports whether a submit that would be a new call has to wait for a probe. Its first call chooses the tickets.
func (sub *submission) mustLookAgain(candidates []*candidate) bool {
	if sub.repeat.Effect == repeat.Reads {
		return false
	}
	if sub.probed != nil {
		return slices.ContainsFunc(candidates, func(c *candidate) bool {
			renewed := c.join.connected(c.now.Add(probeLease))
			return slices.Contains(sub.probed, c.id) && c.join.connected(c.now) && !renewed
		})
	}
	for _, c := range candidates {
		if c.found == foundByRequest && c.slow && !c.delayed && c.join.connected(c.now) {
			sub.probed = append(sub.probed, c.id)
		}
	}
	return sub.probed != nil
}

// submitAfterProbe runs a submit again after errLookAgain. A completion waits for no renewal, because a second one does no harm.
func (s *Store) submitAfterProbe(ctx context.Context, sub *submission) (SubmitResult, error) {
	if sub.repeat.Effect != repeat.Generates {
		_, err := s.pool.Exec(ctx, `UPDATE ticket_joins SET waiting_until = clock_timestamp() + $2::interval
			WHERE ticket_id = ANY ($1) AND NOT by_key AND waiting_until > clock_timestamp() + $2::interval`, sub.probed, probeLease)
		if err != nil {
			return SubmitResult{}, pg.Classify(fmt.Errorf("probe the request of the same call: %w", err))
		}
	}
	for sleep.For(ctx, departureWithin); ctx.Err() == nil; sleep.For(ctx, departureWithin) {
		if result, err := s.runSubmit(ctx, sub); !errors.Is(err, errLookAgain) {
			return result, err
		}
	}
	return SubmitResult{}, pg.Classify(fmt.Errorf("probe the request of the same call: %w", ctx.Err()))
}
