package ledger

import (
	"context"
	"errors"
	"fmt"

	"countersign/audit"
	"countersign/db"
)

// ErrNotHeld means that there is no restore stop, so there is nothing to continue.
var ErrNotHeld = errors.New("the audit log is not held: there is nothing to continue")

// Continue ends a restore stop by continuing the log under a new name, on an operator's responsibility. Nothing more is
// signed under the old name. The new log starts with everything that the database still has, and a signed continuation
// names the last known checkpoint and the reason.
//
// record must write the continuation's event and add it to the log. It runs before anything is signed. A database that
// contradicts itself is refused, and must be restored first.
func (s *Signer) Continue(ctx context.Context, by, reason string, record func(context.Context, audit.Continuation) error) (c audit.Continuation, err error) {
	err = retryWhileLocked(ctx, func() error {
		return s.withLock(ctx, func(ctx context.Context) error {
			c, err = s.continueLocked(ctx, by, reason, record)
			return err
		})
	})
	return c, err
}

func (s *Signer) continueLocked(ctx context.Context, by, reason string, record func(context.Context, audit.Continuation) error) (c audit.Continuation, err error) {
	stop, err := s.restoreStop(ctx)
	if err != nil || stop == nil {
		return c, errors.Join(err, ErrNotHeld)
	}
	// Record the stop for this copy of the database, as a round does. The next round would otherwise stop calls again.
	if err := s.c.Log.Report(ctx, db.Signer, stop.Error(), true); err != nil {
		return c, err
	}
	outside, published, err := s.lastPublished(ctx)
	if err != nil {
		return c, err
	}
	name, err := s.origin(ctx, audit.Checkpoint{}, false)
	if err != nil {
		return c, err
	}
	_, unaccounted := s.origin(ctx, outside, published) // an error means that no earlier continuation accounts for it
	last, _, err := s.compare(ctx, name)
	if err != nil {
		return c, fmt.Errorf("the database contradicts itself and has to be restored first: %w", err)
	}
	c = audit.Continuation{Known: last.Checkpoint, By: by, Reason: reason}
	if published && (unaccounted != nil || last.Size == 0 || newer(outside, last.Checkpoint)) {
		c.Known = outside
	}
	if c.Known.Origin == "" {
		c.Known.Origin = name
	}
	c.Origin = audit.NextOrigin(name, c.Known)
	if err := record(ctx, c); err != nil {
		return c, err
	}
	note, err := audit.SignContinuation(s.c.Key, c)
	if err != nil {
		return c, err
	}
	if !published && s.c.File != nil && last.note != "" { // the operator accepts that the file was lost
		if err := s.c.File.Publish(ctx, last.note); err != nil {
			return c, err
		}
	}
	return c, s.c.Log.Continue(ctx, c.Origin, note)
}
