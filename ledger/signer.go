package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"countersign/audit"
	"countersign/db"
)

const (
	// signEvery is how often the log is signed while it grows.
	signEvery = 2 * time.Second
	// maxGrowth bounds how many events a checkpoint has more than the one before: what was there
	// before the first is signed in steps.
	maxGrowth = 1 << 20
	// sinkFor bounds the telling of one sink.
	sinkFor = 5 * time.Second
)

// Sink is a place outside of the database that is told of checkpoints, and not read back.
type Sink interface {
	// Name tells sinks apart.
	Name() string
	// Publish gives it a checkpoint. taken is false, without an error, when it takes none yet:
	// it is asked again, with the newest.
	Publish(ctx context.Context, note string) (taken bool, err error)
}

// SignerConfig says what a [Signer] works with.
type SignerConfig struct {
	// Log acts as db.SignerRole. Required.
	Log *db.Log
	// Key signs checkpoints, and vouches for the keys of events. Required.
	Key *audit.Signer
	// EventKeys are the keys that may sign events.
	EventKeys []audit.PublicKey
	// File is where checkpoints are published first, and what the database is held against.
	// Nil: the signer has only the database's word for what was signed before it started.
	File *File
	// Sinks are told of checkpoints as well.
	Sinks []Sink
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Signer signs what the log is. Any number of them may run; one at a time works.
type Signer struct {
	c      SignerConfig
	public audit.PublicKey
	signed audit.Checkpoint // the last that this process signed, wherever it got to
	latest signedCheckpoint // the last that everybody may have
	sunk   map[string]int64 // the size that each sink was given last
	told   string
}

// Doubt says that the log contradicts what was signed or published of it.
type Doubt struct{ Why string }

// Error says what contradicts what.
func (d *Doubt) Error() string { return d.Why }

func doubt(format string, args ...any) error { return &Doubt{Why: fmt.Sprintf(format, args...)} }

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
	return &Signer{c: c, public: public, sunk: make(map[string]int64)}, nil
}

// Certify vouches for the keys of events that the signer was given.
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
		if err := s.Round(ctx); err != nil && ctx.Err() == nil && s.told == "" {
			s.c.Logger.WarnContext(ctx, "the log could not be signed; it will be tried again", slog.Any("error", err))
		}
		s.tellSinks(ctx)
		pause(ctx, signEvery)
	}
}

// Round signs the log if it has grown, and publishes that. It does nothing while another
// process is at it. When something contradicts what was signed before, nothing is signed, and
// the log is held. The error is a *Doubt then.
func (s *Signer) Round(ctx context.Context) error { return unlessTaken(s.try(ctx)) }

// try is a round, or db.ErrTurnTaken.
func (s *Signer) try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundFor)
	defer cancel()
	return s.alone(ctx, func(ctx context.Context) error {
		err := s.round(ctx)
		if ctx.Err() != nil || errors.Is(err, db.ErrUnavailable) || errors.Is(err, db.ErrNotNext) {
			return err // it says nothing of the log
		}
		return errors.Join(err, s.report(ctx, err))
	})
}

// alone runs f as the only signer, or is db.ErrTurnTaken.
func (s *Signer) alone(ctx context.Context, f func(context.Context) error) error {
	ran := false
	err := s.c.Log.Exclusively(ctx, "log-signer", func(ctx context.Context) error {
		ran = true
		return f(ctx)
	})
	if err == nil && !ran {
		return db.ErrTurnTaken
	}
	return err
}

func (s *Signer) report(ctx context.Context, err error) error {
	var contradiction *Doubt
	reason, held := "", errors.As(err, &contradiction)
	if err != nil {
		reason = err.Error()
	}
	if reason != s.told && reason != "" {
		s.c.Logger.ErrorContext(ctx, "the audit log is not signed any more", slog.String("reason", reason), slog.Bool("calls_refused", held))
	} else if reason != s.told {
		s.c.Logger.InfoContext(ctx, "the audit log is signed again")
	}
	s.told = reason
	return s.c.Log.Report(ctx, db.Signer, reason, held)
}

func (s *Signer) round(ctx context.Context) error {
	held, err := s.held(ctx)
	if err != nil || held != nil {
		return errors.Join(err, held)
	}
	// First what is outside: whatever is there was in the database before.
	outside, published, err := s.outside()
	if err == nil && !published {
		err = s.missing(ctx)
	}
	if err != nil {
		return err
	}
	name, err := s.origin(ctx, outside, published)
	if err != nil {
		return err
	}
	last, now, err := s.compare(ctx, name)
	if err != nil {
		return err
	}
	if published && outside.Origin == name.Name() {
		if outside.Size > last.Size {
			return doubt("a checkpoint over %d events was published, and the database knows of none past %d: it is older than that, or was altered", outside.Size, last.Size)
		}
		if err := s.extends(ctx, outside, now, "published"); err != nil {
			return err
		}
	}
	if err := s.c.Log.Compared(ctx); err != nil {
		return err
	}
	if err := s.Certify(ctx); err != nil { // a database that was restored may be older than a key
		return err
	}
	if last.note != "" && s.c.File != nil && (!published || newer(last.Checkpoint, outside)) {
		if err := s.publish(ctx, last); err != nil { // a process died in between, or could not write
			return err
		}
	} else if published && s.latest.note == "" { // a process died before it had noted that
		if err := s.c.Log.Published(ctx, s.c.File.Name(), outside.Size, ""); err != nil {
			return err
		}
	}
	if now.Size == last.Size {
		return s.acknowledge(ctx, last)
	}
	return s.sign(ctx, name, last.Size, now)
}

// held is the doubt that stands until a person has said something.
func (s *Signer) held(ctx context.Context) (doubted, err error) {
	troubles, err := s.c.Log.Troubles(ctx)
	for _, t := range troubles {
		if t.Part == db.Signer && t.Held {
			return doubt("%s", t.Reason), nil
		}
	}
	return nil, err
}

func (s *Signer) outside() (audit.Checkpoint, bool, error) {
	if s.c.File == nil {
		return audit.Checkpoint{}, false, nil
	}
	return s.c.File.Last(s.public)
}

// missing is an error when the file has nothing and the database says that checkpoints were
// published there: a log whose file is gone is not a new one. It is no [Doubt] of the log itself.
func (s *Signer) missing(ctx context.Context) error {
	if s.c.File == nil {
		return nil
	}
	size, err := s.c.Log.PublishedTo(ctx, s.c.File.Name())
	if err == nil && size > 0 {
		err = fmt.Errorf("a checkpoint over %d events was published in %s, and there is none now: "+
			"put the file back, or a checkpoint that is known from elsewhere into a new one", size, s.c.File.path)
	}
	return err
}

// origin is the key under the name that the log has now. A name that was published, and that
// the database knows nothing of, is a contradiction.
func (s *Signer) origin(ctx context.Context, outside audit.Checkpoint, published bool) (*audit.Signer, error) {
	notes, err := s.c.Log.Continuations(ctx)
	if err != nil {
		return nil, err
	}
	name, bridged := s.c.Key, false
	for _, text := range notes {
		c, err := audit.OpenContinuation(text, s.public)
		if err != nil || !audit.SameLog(c.Origin, name.Name()) || audit.Generation(c.Origin) <= audit.Generation(name.Name()) {
			return nil, doubt("the database holds a continuation of the log that its key has not signed, or not for this place")
		}
		if name, err = s.c.Key.Named(c.Origin); err != nil {
			return nil, err
		}
		bridged = bridged || outside.Origin == c.Known.Origin && outside.Size <= c.Known.Size
	}
	if published && !bridged && audit.Generation(outside.Origin) < audit.Generation(name.Name()) {
		return nil, doubt("the log was continued as %s by somebody who did not know that %d events had been published as %s", name.Name(), outside.Size, outside.Origin)
	}
	if published && audit.Generation(outside.Origin) > audit.Generation(name.Name()) {
		return nil, doubt("a checkpoint of %s was published, and the database knows only of %s: it is older than that", outside.Origin, name.Name())
	}
	return name, nil
}

// signedCheckpoint is one with the note that says so.
type signedCheckpoint struct {
	audit.Checkpoint
	note string
}

// compare reads the last checkpoint in the database and the log as it is now, and demands that
// the log begins with what was signed: its tree was that of the checkpoint, and the leaves
// that came since lead to the tree as it is now.
func (s *Signer) compare(ctx context.Context, name *audit.Signer) (last signedCheckpoint, now audit.Checkpoint, err error) {
	now.Origin = name.Name()
	stored, err := s.c.Log.LastCheckpoint(ctx)
	if err != nil {
		return last, now, err
	}
	if stored.Size > 0 {
		if last.Checkpoint, err = audit.OpenAnyCheckpoint(stored.Note, s.public); err != nil {
			return last, now, doubt("the checkpoint over %d events in the database is not one that %s signed", stored.Size, s.public.ID)
		}
		if last.note = stored.Note; last.Size != stored.Size || string(last.Root[:]) != string(stored.Root) {
			return last, now, doubt("the columns of the checkpoint over %d events say something else than its note", stored.Size)
		}
	}
	if now.Size, err = s.c.Log.Size(ctx); err != nil {
		return last, now, err
	}
	now.Size = min(now.Size, last.Size+maxGrowth)
	if now.Size < last.Size {
		return last, now, doubt("a checkpoint over %d events was signed, and the log has %d", last.Size, now.Size)
	}
	edge, err := audit.ReadEdge(last.Size, s.c.Log.Tiles(ctx))
	if err == nil && last.Size > 0 && edge.Root() != last.Root {
		err = doubt("the first %d events of the log are not those that were signed", last.Size)
	}
	if err == nil {
		err = s.c.Log.Leaves(ctx, last.Size, now.Size, edge.Append)
	}
	if err != nil {
		return last, now, doubted(err)
	}
	now.Root = edge.Root()
	tiles, err := audit.ReadEdge(now.Size, s.c.Log.Tiles(ctx))
	if err == nil && tiles.Root() != now.Root {
		err = doubt("the tree over %d events is not that of its leaves", now.Size)
	}
	if err != nil {
		return last, now, doubted(err)
	}
	return last, now, s.extends(ctx, s.signed, now, "signed by this process")
}

// doubted has a tree that cannot be right hold the log.
func doubted(err error) error {
	if errors.Is(err, audit.ErrTree) {
		return doubt("%v", err)
	}
	return err
}

func (s *Signer) extends(ctx context.Context, older, now audit.Checkpoint, what string) error {
	if older.Origin != now.Origin {
		return nil
	}
	err := audit.CheckExtends(older, now, s.c.Log.Tiles(ctx))
	if errors.Is(err, audit.ErrTree) {
		return doubt("the log does not continue the checkpoint over %d events that was %s: %v", older.Size, what, err)
	}
	return err
}

// sign signs, stores and publishes, in this order. Of a checkpoint whose storing may have
// failed nobody hears before the next round has found it, and whatever is signed from then on
// continues it.
func (s *Signer) sign(ctx context.Context, name *audit.Signer, prev int64, now audit.Checkpoint) error {
	note, err := audit.SignCheckpoint(name, now.Size, now.Root)
	if err != nil {
		return err
	}
	s.signed = now
	if err := s.c.Log.AddCheckpoint(ctx, prev, now, note); err != nil {
		return fmt.Errorf("store the checkpoint over %d events: %w", now.Size, err)
	}
	return s.publish(ctx, signedCheckpoint{Checkpoint: now, note: note})
}

// publish gives a checkpoint to the file, which must take it, and then lets everybody have it.
func (s *Signer) publish(ctx context.Context, c signedCheckpoint) error {
	if s.c.File != nil {
		err := s.c.File.Publish(ctx, c.note)
		if noted := s.c.Log.Published(ctx, s.c.File.Name(), c.Size, text(err)); err == nil {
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
	if err := s.c.Log.Published(ctx, db.Acknowledged, c.Size, ""); err != nil {
		return err
	}
	s.latest = c
	return nil
}

// tellSinks gives the last checkpoint to those who do not have it. Whoever does not take it is
// asked again; the log does not wait for them.
func (s *Signer) tellSinks(ctx context.Context) {
	for _, sink := range s.c.Sinks {
		if s.latest.note == "" || s.sunk[sink.Name()] == s.latest.Size {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, sinkFor)
		taken, err := sink.Publish(bounded, s.latest.note)
		if err != nil {
			s.c.Logger.WarnContext(ctx, "a checkpoint could not be published", slog.String("sink", sink.Name()), slog.Any("error", err))
		}
		if taken || err != nil {
			err = s.c.Log.Published(bounded, sink.Name(), s.latest.Size, text(err))
		}
		if cancel(); taken && err == nil {
			s.sunk[sink.Name()] = s.latest.Size
		}
	}
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
