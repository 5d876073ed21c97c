package jobs

import (
	"context"
	"log/slog"
	"time"

	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db/keys"
	"countersign/internal/concurrency/sleep"
)

const (
	// reencryptBatch is how many data keys one transaction re-encrypts. reencryptFor bounds one run of the job.
	reencryptBatch  = 500
	reencryptFor    = 15 * time.Second
	keyCheckTimeout = 10 * time.Second
)

// The audit stream and event that record a finished re-encryption.
const (
	encryptionStream = "encryption"
	reencryptedEvent = "encryption.finished"
)

// scheduleReencryption inserts the reencrypt job once the keyset has a new primary key and every process uses it.
func (r *Runner) scheduleReencryption(ctx context.Context) error {
	due, err := r.store.ReencryptionDue(ctx, r.cfg.KeysSettled)
	if err == nil && due {
		_, err = r.river.Insert(ctx, ReencryptArgs{}, nil)
	}
	return err
}

type keyStore interface {
	ReencryptionDue(ctx context.Context, settled time.Duration) (bool, error)
	Reencrypt(ctx context.Context, settled time.Duration, limit int) (keys.Reencrypted, error)
	NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error
}

// reencryptWorker runs the reencrypt job.
type reencryptWorker struct {
	store   keyStore
	settled time.Duration // Config.KeysSettled
	id      string        // the actor of the audit event
	now     func() time.Time
	log     *slog.Logger
}

// reencrypt re-encrypts data keys for a while, and snoozes until none are left.
// It pauses half of the time, to leave the database to other work.
func (w reencryptWorker) reencrypt(ctx context.Context, _ ReencryptArgs) error {
	var total int64
	for began := w.now(); w.now().Sub(began) < reencryptFor; {
		if due, err := w.store.ReencryptionDue(ctx, w.settled); err != nil || !due {
			return err
		}
		before := w.now()
		step, err := w.store.Reencrypt(ctx, w.settled, reencryptBatch)
		if err != nil {
			return err
		}
		if step.Over {
			return w.finish(ctx, step.Total, step.Older)
		}
		total = step.Total
		sleep.For(ctx, w.now().Sub(before))
	}
	w.log.InfoContext(ctx, "re-encrypting ticket keys with the first key of the keyset", slog.Int64("so_far", total))
	return river.JobSnooze(time.Second)
}

// finish records that all data keys use the primary key. older counts the results that still need an older key.
func (w reencryptWorker) finish(ctx context.Context, keys, older int64) error {
	w.log.InfoContext(ctx, "all ticket keys are encrypted with the first key of the keyset",
		slog.Int64("keys", keys), slog.Int64("results_that_need_older_keys", older), slog.Bool("older_keys_can_go", older == 0))
	by := approvals.Actor{Kind: approvals.ActorWorker, Name: w.id, Via: "job"}
	return w.store.NoteServiceEvent(ctx, encryptionStream, reencryptedEvent, by, map[string]any{"keys": keys, "older": older})
}
