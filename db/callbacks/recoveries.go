package callbacks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// EndpointRecoveryWanted is the endpoint event that records who requested a recovery. An EndpointRedelivered event
// records the result.
const EndpointRecoveryWanted = "endpoint.recovery_requested"

// Recovery is a bulk redelivery for one endpoint. Its progress is stored, so it survives a restart.
type Recovery struct {
	ID, EndpointID string
	// Since (inclusive) and Until (exclusive) select deliveries by creation time, and States by state.
	Since, Until time.Time
	States       []approvals.CallbackState
	// Actor requested the recovery.
	Actor     approvals.Actor
	CreatedAt time.Time
	// Total is how many deliveries matched at the start. Redelivered counts those made due again so far. Refused counts
	// those that reached the attempt limit or no longer exist.
	Total, Redelivered, Refused int
	// FinishedAt is zero while the recovery runs. Stopped is the reason if it ended early.
	FinishedAt time.Time
	Stopped    string
}

const recoveryColumns = `id, endpoint_id, since, until, states, actor_kind, actor_name, actor_via, actor_ref, created_at,
	total, redelivered, refused, finished_at, stopped`

func scanRecovery(r pgx.CollectableRow) (Recovery, error) {
	var x Recovery
	var finished *time.Time
	err := r.Scan(&x.ID, &x.EndpointID, &x.Since, &x.Until, &x.States, &x.Actor.Kind, &x.Actor.Name, &x.Actor.Via, &x.Actor.Ref,
		&x.CreatedAt, &x.Total, &x.Redelivered, &x.Refused, &finished, &x.Stopped)
	x.Since, x.Until, x.CreatedAt, x.FinishedAt = x.Since.UTC(), x.Until.UTC(), x.CreatedAt.UTC(), pg.UTC(finished)
	return x, err
}

// BeginRecovery stores a recovery and returns it with ID, CreatedAt and the counts set. [Store.RecoverOn] then does the
// equivalent of [Store.Redeliver] for each delivery.
//
// Errors: CodeNotFound; ErrEndpointDisabled.
func (s *Store) BeginRecovery(ctx context.Context, r Recovery) (Recovery, error) {
	if err := s.endPause(ctx, r.EndpointID); err != nil {
		return Recovery{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return Recovery{}, fmt.Errorf("generate a recovery id: %w", err)
	}
	r.ID = approvals.RecoveryID(id)
	err = pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, `INSERT INTO recoveries (id, endpoint_id, since, until, states, actor_kind, actor_name, actor_via, actor_ref, total)
				VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, (SELECT count(*) FROM deliveries d
					WHERE d.endpoint_id = $2 AND d.created_at >= $3 AND d.created_at < $4 AND d.state = ANY($5)))
				RETURNING `+recoveryColumns, r.ID, r.EndpointID, r.Since, r.Until, r.States, r.Actor.Kind, r.Actor.Name, r.Actor.Via, r.Actor.Ref)
			if err != nil {
				return err
			}
			if r, err = pgx.CollectExactlyOneRow(rows, scanRecovery); err != nil {
				return err
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(r.EndpointID), EndpointRecoveryWanted, r.Actor, map[string]any{
				"recovery_id": r.ID, "since": r.Since, "until": r.Until, "states": r.States, "total": r.Total,
			})
		})
	})
	if err != nil {
		return Recovery{}, pg.Classify(fmt.Errorf("start a recovery of %s: %w", r.EndpointID, err))
	}
	return r, nil
}

// Recovery reads a recovery. It returns CodeNotFound if there is none. Finished ones are deleted after a month.
func (s *Store) Recovery(ctx context.Context, id string) (Recovery, error) {
	return pg.One(ctx, s.pool, "read recovery "+id, scanRecovery, `SELECT `+recoveryColumns+` FROM recoveries WHERE id = $1`, id)
}

// RecoverOn processes one batch of each unfinished recovery, so a large one does not delay the others. It reports
// whether work remains. It does nothing while another process runs it.
func (s *Store) RecoverOn(ctx context.Context) (more bool, err error) {
	open, err := s.unfinishedRecoveries(ctx)
	if err != nil || len(open) == 0 {
		return false, err
	}
	err = pg.Exclusively(ctx, s.pool, "recover", func(ctx context.Context) error {
		if open, err = s.unfinishedRecoveries(ctx); err != nil { // read again under the lock
			return err
		}
		var errs []error
		for _, r := range open {
			left, err := s.recoverNextBatch(ctx, r)
			more, errs = more || left, append(errs, err)
		}
		return errors.Join(errs...)
	})
	return more && err == nil, err
}

func (s *Store) unfinishedRecoveries(ctx context.Context) ([]Recovery, error) {
	return pg.All(ctx, s.pool, "list recoveries", scanRecovery, `SELECT `+recoveryColumns+` FROM recoveries WHERE finished_at IS NULL ORDER BY id LIMIT 100`)
}

// recoverNextBatch redelivers the next batch, newest first. It ends the recovery after the last batch.
func (s *Store) recoverNextBatch(ctx context.Context, r Recovery) (more bool, err error) {
	var place string
	var at time.Time // creation time of the last processed delivery, where the index scan resumes
	err = s.pool.QueryRow(ctx, `SELECT r.place, coalesce(d.created_at, r.until) FROM recoveries r
		LEFT JOIN deliveries d ON d.message_id = r.place COLLATE "default" WHERE r.id = $1`, r.ID).Scan(&place, &at)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("read the progress of recovery %s: %w", r.ID, err))
	}
	next, err := pg.QueryIDs(ctx, s.pool, `SELECT message_id FROM deliveries WHERE endpoint_id = $1 AND created_at >= $2 AND created_at <= $3
		AND (created_at < $3 OR message_id < $4) AND state = ANY($5) ORDER BY created_at DESC, message_id DESC LIMIT $6`,
		r.EndpointID, r.Since, at, place, r.States, recoverBatch)
	if err != nil {
		return false, err
	}
	for _, id := range next {
		switch err := s.recoverOne(ctx, r, id); {
		case errors.Is(err, ErrEndpointDisabled):
			return false, s.endRecovery(ctx, r, "the endpoint was disabled")
		case err != nil:
			return false, err
		}
	}
	if len(next) == recoverBatch {
		return true, nil
	}
	return false, s.endRecovery(ctx, r, "")
}

// recoverOne redelivers one message. It records the progress in the same transaction, so a crash neither repeats nor
// skips a message.
func (s *Store) recoverOne(ctx context.Context, r Recovery, messageID string) error {
	const count = `UPDATE recoveries SET place = $2, redelivered = redelivered + $3, refused = refused + $4 WHERE id = $1`
	err := s.redeliver(ctx, messageID, r.Actor, func(_ context.Context, tx *tickets.Tx, c *tickets.Change) error {
		if c.Refusal == nil {
			tx.Queue(count, r.ID, messageID, 1, 0)
		}
		return nil
	})
	if err == nil || errors.Is(err, ErrEndpointDisabled) || errors.Is(err, pg.ErrUnavailable) || ctx.Err() != nil {
		return err
	}
	if approvals.ErrorCode(err) == "" {
		s.log.WarnContext(ctx, "cannot redeliver a callback; the recovery skips it", slog.String("message_id", messageID), slog.Any("error", err))
	}
	_, err = s.pool.Exec(ctx, count, r.ID, messageID, 0, 1)
	return pg.Classify(err)
}

func (s *Store) endRecovery(ctx context.Context, r Recovery, why string) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, `UPDATE recoveries SET finished_at = clock_timestamp(), stopped = $2
				WHERE id = $1 AND finished_at IS NULL RETURNING `+recoveryColumns, r.ID, why)
			if err != nil {
				return err
			}
			r, err := pgx.CollectExactlyOneRow(rows, scanRecovery)
			if errors.Is(err, pgx.ErrNoRows) {
				return nil // already finished: the response to an earlier commit was lost
			}
			if err != nil {
				return err
			}
			return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(r.EndpointID), EndpointRedelivered, r.Actor, map[string]any{
				"recovery_id": r.ID, "count": r.Redelivered, "refused": r.Refused, "complete": why == "",
			})
		})
	}))
}
