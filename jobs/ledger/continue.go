package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"countersign/audit"
	"countersign/db/auditlog"
)

// ErrNotHeld means that there is no restore stop, so there is nothing to continue.
var ErrNotHeld = errors.New("the audit log is not held: there is nothing to continue")

// Continue ends a restore stop by continuing the log under a new name, on an operator's responsibility. Nothing more is
// signed under the old name. The new log starts with everything that the database still has, and a signed continuation
// names the last known checkpoint and the reason.
//
// It ends the stop for every machine. It also works if no machine can vouch for the database, which then counts as restored.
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
	_, stop := s.check(ctx)
	if _, contradicted := errors.AsType[*Doubt](stop); !contradicted && !errors.Is(stop, errCannotVouch) {
		return c, errors.Join(stop, ErrNotHeld)
	}
	// Record the stop for this copy of the database, as a round does. The next round would otherwise stop calls again.
	if err := s.c.Log.Report(ctx, auditlog.Signer, stop.Error(), true); err != nil {
		return c, err
	}
	outside, published, err := s.lastPublished(ctx)
	if err != nil {
		return c, err
	}
	log, err := s.comparePublished(ctx, audit.Checkpoint{}, false)
	if err != nil {
		return c, fmt.Errorf("the database contradicts itself and has to be restored first: %w", err)
	}
	candidates, err := s.sharedCheckpoints(ctx)
	if err != nil {
		return c, err
	}
	if published {
		candidates = append(candidates, outside)
	}
	c = audit.Continuation{By: by, Reason: reason}
	if c.Known, err = s.lastKnown(ctx, log, candidates); err != nil {
		return c, err
	}
	c.Origin = audit.NextOrigin(log.names.current, c.Known)
	if err := record(ctx, c); err != nil {
		return c, err
	}
	return c, s.storeContinuation(ctx, c)
}

// lastKnown returns the newest candidate whose loss is not recorded yet, or else the last checkpoint in the database.
func (s *Signer) lastKnown(ctx context.Context, log comparison, candidates []audit.Checkpoint) (audit.Checkpoint, error) {
	known, found := log.last.Checkpoint, false
	for _, c := range candidates {
		standing, err := s.standingOf(ctx, c, log)
		_, contradicts := errors.AsType[*Doubt](err)
		if err != nil && !contradicts {
			return known, err
		}
		lost := contradicts || standing == unaccounted
		if lost && (!found || newer(c, known)) {
			known, found = c, true
		}
	}
	if known.Origin == "" {
		known.Origin = log.names.current
	}
	return known, nil
}

func (s *Signer) storeContinuation(ctx context.Context, c audit.Continuation) error {
	note, err := audit.SignContinuation(s.c.Key, c)
	if err != nil {
		return err
	}
	return s.c.Log.Continue(ctx, c.Origin, note)
}

// shareLastPublished stores the last checkpoint of this machine's file during a restore stop, for a [Signer.Continue] on
// another machine. A failure must not hide the stop, and accountFor makes up for it.
func (s *Signer) shareLastPublished(ctx context.Context) {
	outside, published, err := s.lastPublished(ctx)
	if err != nil || !published {
		return
	}
	note, err := s.note(outside)
	if err == nil {
		err = s.c.Log.ShareCheckpoint(ctx, note, outside.Size)
	}
	if err != nil {
		s.c.Logger.WarnContext(ctx, "cannot store this machine's last checkpoint for audit continue", slog.Any("error", err))
	}
}

// sharedCheckpoints returns what the signers have shared. It skips notes that the log's key did not sign.
func (s *Signer) sharedCheckpoints(ctx context.Context) (all []audit.Checkpoint, err error) {
	notes, err := s.c.Log.SharedCheckpoints(ctx)
	for _, note := range notes {
		if c, err := audit.OpenAnyCheckpoint(note, s.public); err == nil {
			all = append(all, c)
		}
	}
	return all, err
}

// accountFor continues the log once more, for a machine that was off during the restore stop and has a later checkpoint
// of the lost history. Auditors may hold that checkpoint too. Calls need no second stop, because the first one covered
// every ticket from before the restore. It returns the log's new name.
func (s *Signer) accountFor(ctx context.Context, found comparison) (string, error) {
	c := audit.Continuation{
		Origin: audit.NextOrigin(found.names.current, found.outside), Known: found.outside, By: bySigner,
		Reason: "another machine had a later checkpoint from before the log was continued as " + found.names.ending(found.outside.Origin).Origin,
	}
	if err := s.storeContinuation(ctx, c); err != nil {
		return "", err
	}
	s.c.Logger.WarnContext(ctx, "this machine has a later checkpoint from before the restore; the audit log now records it",
		slog.String("origin", c.Origin), slog.Int64("known_size", c.Known.Size))
	return c.Origin, nil
}
