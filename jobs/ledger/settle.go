package ledger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
)

const (
	// lockRetryPause is the pause between attempts to take the lock.
	lockRetryPause = 20 * time.Millisecond
	// lockTimeout bounds the wait for the lock. It outlasts the round of a stalled process.
	lockTimeout = roundTimeout + 10*time.Second
	// maxReconnects is more than the connections of a log's pool, which may all be dead after a failover.
	maxReconnects = 8
)

// Settle adds every event that was written before the call to the log. Unlike [Integrator.Round], it waits for the
// lock, and fails if it cannot get it.
func (i *Integrator) Settle(ctx context.Context) (err error) {
	for n := batchSize; n >= batchSize && err == nil; { // stop at a partial batch: other processes may never stop writing
		err = retryRound(ctx, func() error {
			n, err = i.tryRound(ctx)
			return err
		})
	}
	return err
}

// Settle signs the log like [Signer.Round], but waits for the lock, and fails if it cannot get it.
func (s *Signer) Settle(ctx context.Context) error {
	return retryRound(ctx, func() error {
		err := s.tryRound(ctx)
		if errors.Is(err, auditlog.ErrNotNext) { // an interrupted round committed its checkpoint after all
			return s.tryRound(ctx)
		}
		return err
	})
}

// retryRound is retryWhileLocked for a round, which is safe to repeat after a dead connection. A process that stops just
// after a failover may be the only one that ran through it.
func retryRound(ctx context.Context, round func() error) error {
	err := retryWhileLocked(ctx, round)
	for n := 0; n < maxReconnects && errors.Is(err, pg.ErrUnavailable) && ctx.Err() == nil; n++ {
		err = retryWhileLocked(ctx, round)
	}
	return err
}

// retryWhileLocked calls try until it gets the lock. The lock's holder may not do the work: it may have read the log
// earlier, or be the session of a cancelled round that Postgres has not ended yet.
func retryWhileLocked(ctx context.Context, try func() error) error {
	waiting, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for {
		err := try()
		if !errors.Is(err, auditlog.ErrTurnTaken) {
			return err
		}
		if sleep.For(waiting, lockRetryPause); waiting.Err() != nil {
			return fmt.Errorf("%w, and has not released it: %w", err, waiting.Err())
		}
	}
}

// ignoreLocked drops auditlog.ErrTurnTaken, for callers that run again anyway.
func ignoreLocked(err error) error {
	if errors.Is(err, auditlog.ErrTurnTaken) {
		return nil
	}
	return err
}

// Stopped adds all pending events to the log, like [Integrator.Settle]. It returns the event at which the log has
// stopped, or nil. It waits for the lock, and does not report the log's status.
func (i *Integrator) Stopped(ctx context.Context) (*auditlog.EventError, error) {
	for {
		n, err := i.c.Log.Integrate(ctx, i.keys, batchSize)
		var refused *auditlog.EventError
		switch {
		case errors.Is(err, auditlog.ErrTurnTaken):
			sleep.For(ctx, roundPause/2)
		case errors.As(err, &refused):
			if !i.loadKeys(ctx) {
				return refused, nil
			}
		case err != nil || n == 0:
			return nil, err
		}
	}
}
