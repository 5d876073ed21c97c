package ledger

import (
	"context"
	"sync"

	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/internal/deadline"
)

// witness remembers the newest position of the log that this process has seen, whichever process wrote it. A failover
// and a point-in-time recovery look alike in the database, so only a process that ran through one can tell them apart.
type witness struct {
	log *auditlog.Log

	mu   sync.Mutex
	seen auditlog.Position
	// has is false until the process has seen a database that a signer had checked, and again during a restore stop.
	has bool
	// lossy says why a failover of the primary that the process saw can lose commits, or is "". A failover can also take
	// the only process that knew of those commits, so seen proves nothing then.
	lossy string
}

// sighting is what the witness knows about the database's past.
type sighting struct {
	// ranThrough means that the database has the position that the process saw earlier.
	ranThrough bool
	// lossy is as in the witness.
	lossy string
}

// look checks that the database has the position that the process saw, and remembers the newest one. If the position is
// gone, it returns a *Doubt until a restore stop is recorded. With replication, it also reads the server's standbys again.
func (w *witness) look(ctx context.Context, replication bool) (found sighting, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var failover durable.Failover
	if replication || !w.has { // first, so that the position shows whether this still was the same primary
		if failover, err = w.log.Failover(ctx); err != nil {
			return found, err
		}
	}
	now, err := w.log.Look(ctx, w.seen)
	switch {
	case err != nil:
		return found, err
	case now.Held || now.StoppedAt.After(w.seen.StoppedAt): // the stop covers whatever was lost
		w.seen, w.has, w.lossy = auditlog.Position{}, false, ""
	case w.has && (!now.HasEarlier || now.StoppedAt.Before(w.seen.StoppedAt)):
		return found, doubt("the log had %d events, and the database no longer has them all: it was restored, or has lost commits", w.seen.Size)
	}
	found.ranThrough = w.has
	if now.Compared && !now.Held {
		w.seen, w.has = now.Position, true
		w.noteStandbys(failover)
	}
	found.lossy = w.lossy
	return found, nil
}

// noteStandbys remembers whether a failover can lose commits. Unknown changes nothing: a primary that has lost touch with
// its asynchronous standby shows none, and a failover then loses the most.
func (w *witness) noteStandbys(failover durable.Failover) {
	switch failover.Standbys {
	case durable.Unsafe:
		w.lossy = failover.What
	case durable.Safe:
		w.lossy = ""
	case durable.Unknown:
	}
}

// Look remembers how far the log has got. Call it when the log has grown. It is safe for concurrent use. A round reports
// what it would find wrong.
func (s *Signer) Look(ctx context.Context) { s.look(ctx, false) }

func (s *Signer) look(ctx context.Context, replication bool) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(sinkTimeout))
	defer cancel()
	_, _ = s.witness.look(ctx, replication)
}
