package tickets

import (
	"strings"
	"time"
)

// This file names the states of a ticket's row in ticket_joins, in Go and in SQL.

// delivery says whether the outcome of a ticket has reached a client. The column expires_at stores it, as the time from
// which the outcome counts as delivered.
type delivery int

const (
	// undelivered means that no client has the outcome. expires_at is null.
	undelivered delivery = iota
	// provisional means that a client has an outcome that it may retry by itself, so its repeats still join the ticket.
	// expires_at is in the future.
	provisional
	// delivered means that the same request is a new call. expires_at has passed.
	delivered
)

const (
	// isUndelivered and isNotDelivered test a row's delivery. The second also holds for a provisional one.
	isUndelivered  = `expires_at IS NULL`
	isNotDelivered = `(expires_at > clock_timestamp()) IS NOT false`
	// isDisconnected tests that no request waits for the outcome.
	isDisconnected = `(waiting_until > clock_timestamp()) IS NOT true`
	// irrevocable is the value of delivered_to once several clients have the outcome. Until then, the column names the one
	// request that has it, which takes the delivery back if its response breaks off. It is null before any delivery.
	irrevocable = `''`
)

// joinStateColumns are scanned into [joinState.targets].
const joinStateColumns = `waiter, waiting_until, expires_at`

// joinState is the part of a row that changes.
type joinState struct {
	waiter                  *string
	leaseEnd, deliveredFrom *time.Time
}

func (s *joinState) targets() []any { return []any{&s.waiter, &s.leaseEnd, &s.deliveredFrom} }

func (s *joinState) delivery(now time.Time) delivery {
	switch {
	case s.deliveredFrom == nil:
		return undelivered
	case s.deliveredFrom.After(now):
		return provisional
	}
	return delivered
}

// connected reports whether the waiter's request still waits for the outcome.
func (s *joinState) connected(now time.Time) bool { return orZero(s.leaseEnd).After(now) }

// keyed reports whether the waiter has an idempotency key.
func (s *joinState) keyed() bool { return strings.HasPrefix(orZero(s.waiter), keyedWaiter) }
