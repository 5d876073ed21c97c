package service

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"countersign/db/keys"
	"countersign/internal/concurrency/sleep"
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
	s.keyset.mu.Lock()
	defer s.keyset.mu.Unlock()
	s.keyset.refusal = ""
	s.takeKeyset(ctx, config)
}

// keysetReload is the state of the latest reload of the keyset.
type keysetReload struct {
	mu sync.Mutex
	// unchecked is its configuration, if the keyset's program or the database has failed.
	unchecked *policy.Config
	// refusal is the reason that it has recorded, or "".
	refusal string
}

// retryKeyset repeats a reload whose keyset could not be checked.
func (s *Service) retryKeyset(ctx context.Context) {
	s.keyset.mu.Lock()
	defer s.keyset.mu.Unlock()
	if s.keyset.unchecked != nil {
		s.takeKeyset(ctx, s.keyset.unchecked)
	}
}

// takeKeyset needs s.keyset.mu.
func (s *Service) takeKeyset(ctx context.Context, config *policy.Config) {
	s.keyset.unchecked = nil
	next, err := LoadKeyset(ctx, config, s.cfg.DataDir)
	if err != nil {
		if _, invalid := errors.AsType[ConfigError](err); !invalid {
			s.keyset.unchecked = config
		}
		s.rejectKeyset(ctx, err) // also if only its program has failed, because a restart would fail too
		return
	}
	bounded, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	changed, err := s.Store.TakeKeys(bounded, next)
	if changed {
		s.cfg.Log.InfoContext(ctx, "keyset reloaded; older data is re-encrypted once every process has the new keyset")
		s.recordEvent(ctx, encryptionStream, keysetTaken, map[string]any{})
	}
	switch {
	case errors.Is(err, keys.ErrKeys):
		s.rejectKeyset(ctx, err)
	case err != nil:
		s.keyset.unchecked = config
		s.cfg.Log.WarnContext(ctx, "cannot check the keyset against the database; trying again", slog.Any("error", err))
	default:
		s.faults.keysetRejected.Store(false)
	}
}

func (s *Service) rejectKeyset(ctx context.Context, err error) {
	s.faults.keysetRejected.Store(true)
	s.cfg.Log.ErrorContext(ctx, "new keyset rejected; the old one stays in effect", slog.Any("error", err))
	if s.keyset.refusal != err.Error() {
		s.keyset.refusal = err.Error()
		s.recordEvent(ctx, encryptionStream, keysetRefused, map[string]any{"reason": err.Error()})
	}
}

// watchKeys periodically records which key this process encrypts with, and logs an error if another process uses a key
// that this one lacks.
func (s *Service) watchKeys(ctx context.Context) {
	for range sleep.Ticks(ctx, keys.KeyEvery) {
		s.retryKeyset(ctx)
		bounded, cancel := context.WithTimeout(ctx, keyCheckTimeout)
		err := s.Store.CheckKeys(bounded)
		cancel()
		switch {
		case errors.Is(err, keys.ErrKeys):
			s.cfg.Log.ErrorContext(ctx, "another process encrypts with a key that this one lacks; give this process the new keyset and send it SIGHUP")
		case err != nil && ctx.Err() == nil:
			s.cfg.Log.WarnContext(ctx, "cannot check the keys in use", slog.Any("error", err))
		}
	}
}
