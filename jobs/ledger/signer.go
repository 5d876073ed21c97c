package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
)

const (
	// signEvery is how often the log is signed while it grows.
	signEvery = 2 * time.Second
	// maxGrowth bounds the events that one checkpoint adds, so a large existing log is signed in steps.
	maxGrowth = 1 << 20
	// sinkTimeout is the timeout for publishing to one sink.
	sinkTimeout = 5 * time.Second
)

// Sink is a destination for checkpoints outside the database. It is never read back.
type Sink interface {
	// Name identifies the sink.
	Name() string
	// Publish sends a checkpoint. If taken is false without an error, the sink is not ready, and later gets the newest
	// checkpoint.
	Publish(ctx context.Context, note string) (taken bool, err error)
}

// SignerConfig configures a [Signer].
type SignerConfig struct {
	// Log acts as pg.SignerRole. Required.
	Log *auditlog.Log
	// Key signs checkpoints and certifies event keys. Required.
	Key *audit.Signer
	// EventKeys are the keys that may sign events.
	EventKeys []audit.PublicKey
	// File is where checkpoints are published first, and what the database is compared with.
	// With nil, the signer must trust the database about checkpoints signed before it started.
	File *File
	// Sinks also receive checkpoints.
	Sinks []Sink
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Signer signs checkpoints of the log. Any number of signers may run; one works at a time.
type Signer struct {
	comparer
	c         SignerConfig
	witness   *witness
	latest    signedCheckpoint // the last checkpoint that callers may see
	sinkSizes map[string]int64 // the last size sent to each sink
	reported  string
	failing   atomic.Bool
	// comparedAt is when this signer last found its file in agreement with the database, by the database's clock.
	comparedAt time.Time
	clean      *cleanRound // may be nil
}

// NewSigner makes a signer. It starts nothing.
func NewSigner(c SignerConfig) (*Signer, error) {
	if c.Log == nil || c.Key == nil {
		return nil, errors.New("ledger.NewSigner: Log and Key are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	public, err := audit.ParsePublicKey(c.Key.Public())
	if err != nil {
		return nil, err
	}
	return &Signer{comparer: comparer{log: c.Log, file: c.File, public: public}, c: c, witness: &witness{log: c.Log}, sinkSizes: make(map[string]int64)}, nil
}

// Certify stores a certificate for each of the configured event keys.
func (s *Signer) Certify(ctx context.Context) error {
	for _, key := range s.c.EventKeys {
		certificate, err := audit.Certify(s.c.Key, key)
		if err != nil {
			return err
		}
		if err := s.c.Log.Certify(ctx, key, certificate); err != nil {
			return fmt.Errorf("certify the key %s: %w", key.ID, err)
		}
	}
	return nil
}

// Run signs until ctx ends.
func (s *Signer) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := s.roundUnlessIdle(ctx); err != nil && ctx.Err() == nil && s.reported == "" {
			s.c.Logger.WarnContext(ctx, "the log could not be signed; it will be tried again", slog.Any("error", err))
		}
		s.publishToSinks(ctx)
		sleep.For(ctx, signEvery)
	}
}

// Round signs and publishes a checkpoint if the log has grown. It does nothing while another process holds the lock. If
// the log contradicts an earlier checkpoint, it signs nothing, records a restore stop and returns a *Doubt.
func (s *Signer) Round(ctx context.Context) error { return ignoreLocked(s.tryRound(ctx)) }

// tryRound runs a round, or returns auditlog.ErrTurnTaken.
func (s *Signer) tryRound(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	return s.withLock(ctx, func(ctx context.Context) error {
		err := s.round(ctx)
		if ctx.Err() != nil || errors.Is(err, pg.ErrUnavailable) || errors.Is(err, auditlog.ErrNotNext) {
			return err // the log's status is unknown
		}
		return errors.Join(err, s.report(ctx, err))
	})
}

// withLock runs f as the only signer, or returns auditlog.ErrTurnTaken.
func (s *Signer) withLock(ctx context.Context, f func(context.Context) error) error {
	ran := false
	err := s.c.Log.Exclusively(ctx, "log-signer", func(ctx context.Context) error {
		ran = true
		return f(ctx)
	})
	if err == nil && !ran {
		return auditlog.ErrTurnTaken
	}
	return err
}

func (s *Signer) report(ctx context.Context, err error) error {
	var contradiction *Doubt
	reason, stop := "", errors.As(err, &contradiction)
	if err != nil {
		reason = err.Error()
	}
	if reason != s.reported && reason != "" {
		s.c.Logger.ErrorContext(ctx, "the audit log is no longer being signed", slog.String("reason", reason), slog.Bool("calls_refused", stop))
	} else if reason != s.reported {
		s.c.Logger.InfoContext(ctx, "the audit log is signed again")
	}
	s.reported = reason
	s.failing.Store(err != nil && !stop && !errors.Is(err, errCannotVouch))
	if err = s.c.Log.Report(ctx, auditlog.Signer, reason, stop); err != nil && stop {
		s.c.Logger.ErrorContext(ctx, "the hold cannot be recorded; calls stay blocked while this process retries", slog.Any("error", err))
	}
	return err
}

// check compares the database with this machine's file, and with what this process has seen. A *Doubt means that calls
// must stop.
func (s *Signer) check(ctx context.Context) (found comparison, err error) {
	witnessed, lost := s.witness.look(ctx, true)
	if _, isDoubt := errors.AsType[*Doubt](lost); lost != nil && !isDoubt {
		return found, lost
	}
	stop, err := s.restoreStop(ctx)
	if err != nil || stop != nil {
		return found, errors.Join(err, stop)
	}
	past, err := s.c.Log.Provenance(ctx)
	if err != nil {
		return found, err
	}
	if past.Loaded { // this process's file may be missing, or as old as the dump
		return found, doubt("the database was loaded from a dump, so it may lack calls that were sent since")
	}
	// Read the file first: every checkpoint in it was stored in the database earlier.
	outside, published, err := s.lastPublished(ctx)
	if err != nil {
		return found, err
	}
	if found, err = s.comparePublished(ctx, outside, published); err != nil {
		return found, err
	}
	if lost != nil {
		return found, lost
	}
	if past.NewTimeline && witnessed.lossy != "" {
		return found, doubt("Postgres is on a new timeline, and may lack calls that were sent. On the old primary, %s", witnessed.lossy)
	}
	if past.NewTimeline && !witnessed.ranThrough {
		return found, errNoWitness
	}
	return found, s.vouch(ctx, found, past.NeedsFile)
}

func (s *Signer) round(ctx context.Context) error {
	found, err := s.check(ctx)
	if _, stopped := errors.AsType[*Doubt](err); stopped {
		s.shareLastPublished(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.c.Log.Compared(ctx); err != nil {
		return err
	}
	s.Look(ctx) // a process that has just started can now trust what it sees
	if found.standing == unaccounted {
		if found.now.Origin, err = s.accountFor(ctx, found); err != nil {
			return err
		}
	}
	last, now, outside, published := found.last, found.now, found.outside, found.standing != unpublished
	if err := s.Certify(ctx); err != nil { // a restored database may lack a newer key's certificate
		return err
	}
	if last.note != "" && s.c.File != nil && (!published || newer(last.Checkpoint, outside)) {
		if err := s.publish(ctx, last); err != nil { // a process died, or failed to publish, after it stored the checkpoint
			return err
		}
	} else if found.standing == contained && s.latest.note == "" { // a process may have died before it recorded the publication
		if err := s.c.Log.Published(ctx, s.c.File.Name(), outside.Size, ""); err != nil {
			return err
		}
	}
	if now.Size == last.Size {
		return s.acknowledge(ctx, last)
	}
	return s.sign(ctx, last.Size, now)
}

// restoreStop returns the recorded restore stop as a *Doubt, or nil.
func (s *Signer) restoreStop(ctx context.Context) (stop, err error) {
	troubles, err := s.c.Log.Troubles(ctx)
	for _, t := range troubles {
		if t.Part == auditlog.Signer && t.Held {
			return doubt("%s", t.Reason), nil
		}
	}
	return nil, err
}

// sign signs, stores and publishes a checkpoint, in this order. If storing may have failed, the
// checkpoint is not published until the next round finds it, and later ones must extend it.
func (s *Signer) sign(ctx context.Context, prev int64, now audit.Checkpoint) error {
	note, err := s.note(now)
	if err != nil {
		return err
	}
	s.signed = now
	if err := s.c.Log.AddCheckpoint(ctx, prev, now, note); err != nil {
		return fmt.Errorf("store the checkpoint over %d events: %w", now.Size, err)
	}
	return s.publish(ctx, signedCheckpoint{Checkpoint: now, note: note})
}

// note returns a checkpoint as a signed note.
func (s *Signer) note(c audit.Checkpoint) (string, error) {
	name, err := s.c.Key.Named(c.Origin)
	if err != nil {
		return "", err
	}
	return audit.SignCheckpoint(name, c.Size, c.Root)
}

// publish writes a checkpoint to the file, and only then releases it to callers.
func (s *Signer) publish(ctx context.Context, c signedCheckpoint) error {
	if s.c.File != nil {
		err := s.c.File.Publish(ctx, c.note)
		if noted := s.c.Log.Published(ctx, s.c.File.Name(), c.Size, errorText(err)); err == nil {
			err = noted
		}
		if err != nil {
			return err
		}
	}
	return s.acknowledge(ctx, c)
}

func (s *Signer) acknowledge(ctx context.Context, c signedCheckpoint) error {
	if c.note == "" || s.latest.note == c.note {
		return nil
	}
	if err := s.c.Log.Published(ctx, auditlog.Acknowledged, c.Size, ""); err != nil {
		return err
	}
	s.latest = c
	return nil
}

// publishToSinks sends the last checkpoint to the sinks that lack it. A sink that fails is tried again
// in the next round; signing does not wait for it.
func (s *Signer) publishToSinks(ctx context.Context) {
	for _, sink := range s.c.Sinks {
		if s.latest.note == "" || s.sinkSizes[sink.Name()] == s.latest.Size {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, deadline.Of(sinkTimeout))
		taken, err := sink.Publish(bounded, s.latest.note)
		if err != nil {
			s.c.Logger.WarnContext(ctx, "a checkpoint could not be published", slog.String("sink", sink.Name()), slog.Any("error", err))
		}
		if taken || err != nil {
			err = s.c.Log.Published(bounded, sink.Name(), s.latest.Size, errorText(err))
		}
		if cancel(); taken && err == nil {
			s.sinkSizes[sink.Name()] = s.latest.Size
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Failing reports whether this signer's last round failed without stopping calls. The log's status does not show that,
// because another signer overwrites it.
func (s *Signer) Failing() bool { return s.failing.Load() }
