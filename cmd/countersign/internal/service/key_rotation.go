package service

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/db"
	"countersign/policy"
)

// keyCheckTimeout bounds one check of the keys in the database.
const keyCheckTimeout = 10 * time.Second

// Audit stream and event types for keyset changes.
const (
	encryptionStream = "encryption"
	keysetTaken      = "encryption.keyset_taken"
	keysetRefused    = "encryption.keyset_refused"
)

// reloadKeyset switches to the configured keyset, unless that would leave stored data unreadable. It runs last in a
// reload, so that a slow KMS cannot delay changes to who may approve.
func (s *Service) reloadKeyset(ctx context.Context, config *policy.Config) {
	next, err := LoadKeyset(ctx, config, s.cfg.DataDir)
	changed := false
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, keyCheckTimeout)
		defer cancel()
		changed, err = s.Store.TakeKeys(bounded, next)
	}
	s.faults.keysetRejected.Store(err != nil)
	switch {
	case err != nil:
		s.cfg.Log.ErrorContext(ctx, "new keyset rejected; the old one stays in effect", slog.Any("error", err))
		s.recordEvent(ctx, encryptionStream, keysetRefused, map[string]any{"reason": err.Error()})
	case changed:
		s.cfg.Log.InfoContext(ctx, "keyset reloaded; older data is re-encrypted once every process has the new keyset")
		s.recordEvent(ctx, encryptionStream, keysetTaken, map[string]any{})
	}
}

// watchKeys periodically records which key this process encrypts with, and logs an error if another process uses a key
// that this one lacks.
func (s *Service) watchKeys(ctx context.Context) {
	tick := time.NewTicker(db.KeyEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		bounded, cancel := context.WithTimeout(ctx, keyCheckTimeout)
		err := s.Store.CheckKeys(bounded)
		cancel()
		switch {
		case errors.Is(err, db.ErrKeys):
			s.cfg.Log.ErrorContext(ctx, "another process encrypts with a key that this one lacks; give this process the new keyset and send it SIGHUP")
		case err != nil && ctx.Err() == nil:
			s.cfg.Log.WarnContext(ctx, "cannot check the keys in use", slog.Any("error", err))
		}
	}
}
