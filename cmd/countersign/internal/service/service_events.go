package service

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/audit"
	"countersign/policy"
)

// recordTimeout bounds one write about this process.
const recordTimeout = 10 * time.Second

// Audit streams and event types for the service itself.
const (
	configStream   = audit.ConfigStream
	configLoaded   = audit.TypeConfigLoaded
	configReloaded = audit.TypeConfigReloaded
	configRefused  = "config.refused"

	processStream  = "process"
	processStarted = "process.started"
	processStopped = "process.stopped"
)

// thisProcess returns this process as an audit log actor.
func thisProcess() approvals.Actor {
	host, _ := os.Hostname()
	return approvals.Actor{Kind: approvals.ActorWorker, Name: host, Via: "process"}
}

// recordEvent writes a service event to the audit log. The event has already happened, so a failure is only logged.
func (s *Service) recordEvent(ctx context.Context, stream, typ string, data map[string]any) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := s.Store.NoteServiceEvent(ctx, stream, typ, thisProcess(), data); err != nil {
		s.cfg.Log.ErrorContext(ctx, "cannot write a service event to the audit log", slog.String("type", typ), slog.Any("error", err))
	}
}

// recordStart records the process start and its keys.
func (s *Service) recordStart(ctx context.Context) {
	s.recordEvent(ctx, processStream, processStarted, map[string]any{"version": s.cfg.Version, "workers": s.cfg.Workers, "pid": os.Getpid()})
	s.recordKeys(ctx, s.config.snapshot())
}

// recordKeys records the set of valid keys if it has changed.
func (s *Service) recordKeys(ctx context.Context, config *policy.Config) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := s.Store.NoteKeys(ctx, thisProcess(), config.KeyNames()); err != nil {
		s.cfg.Log.ErrorContext(ctx, "cannot record the valid keys in the audit log", slog.Any("error", err))
	}
}

// configFiles returns the names of the configuration files, without their parent directories.
func configFiles(path string) []string {
	entries, err := os.ReadDir(path)
	if err != nil { // it is a file
		return []string{filepath.Base(path)}
	}
	out := []string{}
	for _, e := range entries {
		if ext := strings.ToLower(filepath.Ext(e.Name())); ext == ".yaml" || ext == ".yml" {
			out = append(out, filepath.Join(filepath.Base(path), e.Name()))
		}
	}
	return out
}
