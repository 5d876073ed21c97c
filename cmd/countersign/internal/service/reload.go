package service

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"countersign/cmd/countersign/internal/envfile"
	"countersign/db/execution"
	"countersign/db/history"
	"countersign/policy"
)

// pollInterval is how often the configuration files are checked. A change must look the same on two polls, so that a
// half-written file is not loaded.
const pollInterval = 2 * time.Second

// reloader holds the current configuration. It replaces it atomically on SIGHUP, or when the configuration, its env
// file or its secret files change. Readers take one snapshot per decision.
type reloader struct {
	source ConfigSource
	// start and startEnv are the configuration and the environment as first loaded. Settings that need a restart keep
	// their values.
	start    *policy.Config
	startEnv *envfile.Env
	current  atomic.Pointer[policy.Config]
	// rejected means that the last reload has failed, and staleEnv that it could not read a change of the env file.
	rejected, staleEnv atomic.Bool
	hangup             chan os.Signal
	// close ends the subscription to SIGHUP, if the reloader made it.
	close func()
	// prepare is called before a new configuration takes effect.
	prepare func(ctx context.Context, next *policy.Config)
	// applied is called as soon as it has taken effect.
	applied func(ctx context.Context)
	// changed is called after each change.
	changed func(after *policy.Config, changes history.Summary)
	// report is [Config.Rejected].
	report func(problems error)
	// record writes a refused reload to the audit log, and versions a successful one.
	record   func(ctx context.Context, stream, typ string, data map[string]any)
	versions *versionRecorder
	log      *slog.Logger
}

// newReloader starts with c.Policy. From here on SIGHUP no longer ends the process.
func newReloader(c Config) *reloader {
	r := &reloader{source: c.Source, start: c.Loaded, startEnv: c.Source.env, hangup: c.Hangup, log: c.Log, report: c.Rejected, close: func() {}}
	r.current.Store(c.Policy)
	if r.hangup == nil {
		r.hangup = make(chan os.Signal, 1)
		signal.Notify(r.hangup, syscall.SIGHUP)
		r.close = func() { signal.Stop(r.hangup) }
	}
	return r
}

func (r *reloader) snapshot() *policy.Config { return r.current.Load() }

// watch reloads the configuration until ctx ends.
func (r *reloader) watch(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	compare := time.NewTicker(execution.ProcessSeen)
	defer compare.Stop()
	tried, last := r.source.read, r.source.read
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.hangup:
			r.reload(ctx, "SIGHUP")
			tried, last = r.source.read, r.source.read
		case <-compare.C:
			r.versions.reclaim(ctx)
		case <-tick.C:
			r.versions.flush(ctx)
			now := r.source.fingerprint()
			if now == last && now != tried {
				r.reload(ctx, "files")
				tried, now = r.source.read, r.source.read
			}
			last = now
		}
	}
}

// reload applies the configuration on disk if it is valid. why names the trigger.
func (r *reloader) reload(ctx context.Context, why string) {
	next, err := r.source.Load()
	if err == nil {
		err = checkNewCertificate(r.snapshot(), next)
	}
	if err != nil {
		r.reject(ctx, err, why)
		return
	}
	r.source.LogWarnings(ctx, r.log, next)
	before := r.snapshot()
	if fixed := append(needRestart(r.start, next), startVariables(r.source.env.ChangedSince(r.startEnv))...); len(fixed) > 0 {
		r.log.WarnContext(ctx, "some changed settings need a restart and are not in effect", slog.Any("needs_a_restart", fixed))
	}
	keepFixed(r.start, before, next)
	changes, err := r.versions.reloaded(next, map[string]any{"prompted_by": why, "before": before.Digest, "files": configFiles(r.source.Path)})
	if err != nil {
		r.reject(ctx, err, why)
		return
	}
	r.prepare(ctx, next)
	r.current.Store(next)
	r.rejected.Store(false)
	r.staleEnv.Store(r.source.env.Stale)
	r.applied(ctx)
	r.log.LogAttrs(ctx, slog.LevelInfo, "configuration reloaded", append([]slog.Attr{
		slog.String("prompted_by", why),
		slog.String("old_policy", before.Digest), slog.String("new_policy", next.Digest),
	}, summaryAttrs(changes)...)...)
	r.versions.flush(ctx)
	r.changed(next, changes)
}

// reject logs every problem. The old configuration stays in effect.
func (r *reloader) reject(ctx context.Context, err error, why string) {
	r.rejected.Store(true)
	problems, _ := errors.AsType[policy.Problems](err)
	if r.report != nil {
		r.report(err)
	} else {
		r.logRejection(ctx, err, problems, why)
	}
	r.record(ctx, configStream, configRefused, map[string]any{
		"prompted_by": why, "policy": r.snapshot().Digest, "files": configFiles(r.source.Path), "problems": max(len(problems), 1),
	})
}

func (r *reloader) logRejection(ctx context.Context, err error, problems policy.Problems, why string) {
	for _, p := range problems {
		r.log.ErrorContext(ctx, "problem in the new configuration", slog.String("problem", p.String()))
	}
	if len(problems) == 0 {
		r.log.ErrorContext(ctx, "problem in the new configuration", slog.Any("problem", err))
	}
	r.log.ErrorContext(ctx, "new configuration rejected; the old one stays in effect",
		slog.String("prompted_by", why), slog.String("policy", r.snapshot().Digest), slog.Int("problems", max(len(problems), 1)))
}
