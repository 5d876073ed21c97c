package ledger

import (
	"context"
	"sync"

	"countersign/db"
	"countersign/internal/deadline"
)

// witness remembers the newest position of the log that this process has seen, whichever process wrote it. A failover
// and a point-in-time recovery look alike in the database, so only a process that ran through one can tell them apart.
type witness struct {
	log *db.Log

	mu   sync.Mutex
	seen db.LogPosition
	// has is false until the process has seen a database that a signer had checked, and again during a restore stop.
	has bool
}

// look checks that the database has the position that the process saw, and remembers the newest one. It reports whether
// there was a position to find. If the position is gone, it returns a *Doubt until a restore stop is recorded.
func (w *witness) look(ctx context.Context) (found bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, err := w.log.Look(ctx, w.seen)
	switch {
	case err != nil:
		return false, err
	case now.Held || now.StoppedAt.After(w.seen.StoppedAt): // the stop covers whatever was lost
		w.seen, w.has = db.LogPosition{}, false
	case w.has && (!now.HasEarlier || now.StoppedAt.Before(w.seen.StoppedAt)):
		return false, doubt("the log had %d events, and the database no longer has them all: it was restored, or has lost commits", w.seen.Size)
	}
	found = w.has
	if now.Compared && !now.Held {
		w.seen, w.has = now.Position, true
	}
	return found, nil
}

// Look remembers how far the log has got. Call it when the log has grown. It is safe for concurrent use. A round reports
// what it would find wrong.
func (s *Signer) Look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(sinkTimeout))
	defer cancel()
	_, _ = s.witness.look(ctx)
}
