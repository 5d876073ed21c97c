package service

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"countersign/cmd/countersign/internal/logkey"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/jobs/ledger"
	"countersign/policy"
)

const (
	// publishTimeout bounds the POST of a checkpoint.
	publishTimeout = 5 * time.Second
	// announceInterval is how often the service checks for audit log news to post in Slack.
	announceInterval = 5 * time.Second
	// flushTimeout bounds integrating and signing the last events at shutdown.
	flushTimeout = 5 * time.Second
	// integrateTimeout is the integrator's share of flushTimeout, which leaves time to sign what it managed to add.
	integrateTimeout = 4 * time.Second
)

// logWorkers maintain the audit log. The integrator appends events and the signer signs checkpoints. Each uses a
// database role that can do only its part.
type logWorkers struct {
	integrator *ledger.Integrator
	signer     *ledger.Signer // nil if another process signs
	store      *db.Store
	status     *auditlog.Log // acts as the service
	log        *slog.Logger
}

// newLogWorkers builds the workers without starting them.
func (s *Service) newLogWorkers(ctx context.Context, status *auditlog.Log) (*logWorkers, error) {
	c := s.cfg
	entries, err := s.openLog(ctx, pg.IntegratorRole, s.conns.Integrator, s.Store.Own())
	if err != nil {
		return nil, err
	}
	w := &logWorkers{store: s.Store, status: status, log: c.Log}
	w.integrator, err = ledger.NewIntegrator(ledger.IntegratorConfig{
		Log: entries, Known: c.AuditKeys.EventKeys, LogKey: c.AuditKeys.LogKey, Beat: s.Store.BeatLog, Now: c.Now, Logger: c.Log,
		Grew: func(ctx context.Context) {
			if w.signer != nil {
				w.signer.Look(ctx)
			}
		},
	})
	if err != nil || c.AuditKeys.Checkpoint == nil {
		return w, err
	}
	if err := OpenCheckpointFile(ctx, c.AuditKeys.Files.Current); err != nil {
		return nil, err
	}
	checkpoints, err := s.openLog(ctx, pg.SignerRole, s.conns.Signer, nil)
	if err != nil {
		return nil, err
	}
	if err := logkey.Check(ctx, checkpoints, c.AuditKeys.LogKey); err != nil { // the log would stop while calls go on
		return nil, err
	}
	if w.signer, err = NewSigner(checkpoints, c.AuditKeys, c.Policy.Audit, c.Log); err != nil {
		return nil, err
	}
	if err := w.signer.Certify(ctx); err != nil {
		return nil, err
	}
	return w, s.Store.LookAtLog(ctx)
}

func (s *Service) openLog(ctx context.Context, role string, conns int32, own *auditlog.Own) (*auditlog.Log, error) {
	pool, err := pg.Open(ctx, pg.PoolConfig{URL: s.cfg.DatabaseURL, Role: role, MaxConns: conns, Logger: s.cfg.Log})
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, pool.Close)
	return auditlog.NewLog(pool, own), nil
}

// NewSigner builds the checkpoint signer, for the service or for the audit sign command.
func NewSigner(log *auditlog.Log, keys AuditKeys, config policy.Audit, logger *slog.Logger) (*ledger.Signer, error) {
	c := ledger.SignerConfig{Log: log, Key: keys.Checkpoint, EventKeys: keys.EventKeys, File: keys.Files.Ledger(), Logger: logger}
	if url := config.Publish.URL; url != "" {
		c.Sinks = append(c.Sinks, ledger.NewPost(url, egress.PublishClient(url, deadline.Of(publishTimeout))))
	}
	return ledger.NewSigner(c)
}

// checkAtStart runs one signing round before any call is sent. If the database is older than its published checkpoints,
// that holds all calls.
func (w *logWorkers) checkAtStart(ctx context.Context) {
	if w.signer == nil {
		return
	}
	if err := w.signer.Round(ctx); err != nil {
		w.log.WarnContext(ctx, "cannot sign the audit log at startup", slog.Any("error", err))
	}
	_ = w.store.LookAtLog(ctx) // so that the first timers know of a restore stop; a background loop tries again
}

// announceLog posts audit log news to audit.publish.channel until ctx ends. The messages go through the Slack outbox
// and its rate limits.
func (s *Service) announceLog(ctx context.Context) {
	to := s.cfg.Policy.Audit.Publish
	if to.Channel == "" || s.slack == nil {
		return
	}
	for range sleep.Ticks(ctx, announceInterval) {
		if err := s.slack.planner.LogNews(ctx, to.Channel, to.Every); err != nil && ctx.Err() == nil {
			s.cfg.Log.WarnContext(ctx, "cannot enqueue the audit log announcement for Slack", slog.Any("error", err))
		}
	}
}

// run runs the workers until ctx ends, then flushes.
func (w *logWorkers) run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { w.integrator.Run(ctx) })
	if w.signer != nil {
		running.Go(func() { w.signer.Run(ctx) })
	}
	running.Wait()
	w.flush(context.WithoutCancel(ctx))
}

// flush integrates and signs this process's last events, so that a checkpoint covers them while the service is down.
func (w *logWorkers) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(flushTimeout))
	defer cancel()
	integrating, stop := context.WithTimeout(ctx, deadline.Of(integrateTimeout))
	defer stop()
	if err := w.integrator.Settle(integrating); err != nil {
		w.log.WarnContext(ctx, "cannot add the last events to the audit log at shutdown", slog.Any("error", err))
	}
	if w.signer == nil {
		return
	}
	if err := w.signer.Settle(ctx); err != nil {
		w.log.WarnContext(ctx, "cannot sign the audit log at shutdown", slog.Any("error", err))
	}
}
