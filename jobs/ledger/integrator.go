package ledger

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
)

const (
	// batchSize is how many events are added to the log at once. At full load that happens several times a second.
	batchSize = 2000
	// roundPause follows a round that has left no events pending. Each round with events writes the log's last tile again.
	roundPause = time.Second
	// errorPause follows a round that failed.
	errorPause = 2 * time.Second
	// roundTimeout bounds one round of the integrator or the signer.
	roundTimeout = time.Minute
	// maxSilence is the longest time without an event, so that a longer gap shows an outage.
	maxSilence = 10 * time.Minute
)

// IntegratorConfig configures an [Integrator].
type IntegratorConfig struct {
	// Log acts as pg.IntegratorRole. Required.
	Log *auditlog.Log
	// Known are the event keys that the configuration names.
	Known []audit.PublicKey
	// LogKey certifies further event keys. If it is zero, only Known keys count.
	LogKey audit.PublicKey
	// Beat writes a heartbeat event if nothing has happened for ten minutes. It is called while the log is idle. Nil
	// means no heartbeat.
	Beat func(context.Context) error
	// Grew is called by Run when the log may have grown. It may be nil; see [Signer.Look].
	Grew func(context.Context)
	// Now is the clock for Beat. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Integrator assigns events their positions in the log. Any number may run, and one works at a time.
type Integrator struct {
	c        IntegratorConfig
	keys     audit.Keyring
	reported string // the last reported reason for a stop
	lastBeat time.Time
}

// NewIntegrator makes an integrator. It starts nothing.
func NewIntegrator(c IntegratorConfig) (*Integrator, error) {
	if c.Log == nil || c.Now == nil {
		return nil, errors.New("ledger.NewIntegrator: Log and Now are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return &Integrator{c: c, keys: audit.NewKeyring(c.Known...), lastBeat: c.Now()}, nil
}

// Run works until ctx ends.
func (i *Integrator) Run(ctx context.Context) {
	for ctx.Err() == nil {
		n, err := i.roundUnlessIdle(ctx)
		switch {
		case err != nil:
			sleep.For(ctx, errorPause)
		case n == batchSize:
		case n > 0:
			sleep.For(ctx, roundPause)
		default:
			i.heartbeat(ctx)
			sleep.For(ctx, roundPause)
		}
	}
}

// Round adds up to one batch of pending events to the log, and reports the log's status. It does nothing while another
// process holds the lock.
func (i *Integrator) Round(ctx context.Context) (int, error) {
	n, err := i.tryRound(ctx)
	return n, ignoreLocked(err)
}

// tryRound runs a round, or returns auditlog.ErrTurnTaken.
func (i *Integrator) tryRound(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	n, err := i.c.Log.Integrate(ctx, i.keys, batchSize)
	var refused *auditlog.EventError
	if errors.As(err, &refused) && i.loadKeys(ctx) { // its key may have been certified since the last load
		var more int
		more, err = i.c.Log.Integrate(ctx, i.keys, batchSize)
		n += more
	}
	if ctx.Err() != nil || errors.Is(err, auditlog.ErrTurnTaken) || errors.Is(err, pg.ErrUnavailable) { // the log's status is unknown
		return n, err
	}
	reason := ""
	if err != nil {
		reason = err.Error()
	}
	if reason == i.reported && n == 0 {
		return n, err
	}
	if reason != i.reported {
		i.logStatus(ctx, reason)
	}
	reportErr := i.c.Log.Report(ctx, auditlog.Integrator, reason, false)
	if reportErr == nil {
		i.reported = reason
	}
	return n, errors.Join(err, reportErr)
}

func (i *Integrator) logStatus(ctx context.Context, reason string) {
	if reason == "" {
		i.c.Logger.InfoContext(ctx, "events are being added to the audit log again")
		return
	}
	i.c.Logger.ErrorContext(ctx, "the audit log has stopped at an event that failed verification; investigate it first", slog.String("reason", reason))
}

// loadKeys reads the certified keys, and reports whether any is new.
func (i *Integrator) loadKeys(ctx context.Context) bool {
	if i.c.LogKey.ID == "" {
		return false
	}
	certified, err := i.c.Log.Keys(ctx, i.c.LogKey)
	if err != nil {
		i.c.Logger.WarnContext(ctx, "cannot read the event signing keys", slog.Any("error", err))
		return false
	}
	before := len(i.keys)
	for _, k := range certified {
		i.keys[k.ID] = k
	}
	return len(i.keys) > before
}

func (i *Integrator) heartbeat(ctx context.Context) {
	if now := i.c.Now(); i.c.Beat != nil && now.Sub(i.lastBeat) >= maxSilence/10 {
		i.lastBeat = now
		if err := i.c.Beat(ctx); err != nil && ctx.Err() == nil {
			i.c.Logger.WarnContext(ctx, "cannot write the heartbeat of the log", slog.Any("error", err))
		}
	}
}
