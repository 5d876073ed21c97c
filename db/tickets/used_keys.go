package tickets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// This file says what a submit gets if its idempotency key was used before. A key stays used as long as its ticket exists.

// ReplayFor is how long a key still gets its ticket after that has ended. Later the key is refused, because a job that uses
// it every night would take the old success for a new one.
const ReplayFor = 24 * time.Hour

// tooLateToReplay reports whether a ticket ended more than [ReplayFor] ago. ended is zero if it has not.
func tooLateToReplay(ended, now time.Time) bool {
	return !ended.IsZero() && now.Sub(ended) > ReplayFor
}

// usedKey is a key that has opened a ticket.
type usedKey struct {
	ticket approvals.Ticket
	// same means that the ticket was opened by the same request.
	same    bool
	tooLate bool
}

// replayed returns the result of a submit whose key was used before.
func (s *Store) replayed(ctx context.Context, tx pgx.Tx, req SubmitRequest) (SubmitResult, error) {
	used, err := s.readKey(ctx, tx, req.Submission.Caller, req.Key)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return SubmitResult{}, ErrKeyInProgress // dropped by retention between the two statements
	case err != nil:
		return SubmitResult{}, fmt.Errorf("read replayed ticket: %w", err)
	case !used.same:
		return SubmitResult{}, &KeyReusedError{Ticket: used.ticket.ID}
	case used.tooLate:
		return SubmitResult{}, &KeyReusedError{Ticket: used.ticket.ID, Why: TooLate}
	}
	return SubmitResult{Ticket: used.ticket, Replayed: true}, nil
}

// Keyed reads the ticket that a submit with this key would replay. The error has CodeNotFound if there is none.
func (s *Store) Keyed(ctx context.Context, caller string, key IdempotencyKey) (approvals.Ticket, error) {
	used, err := s.readKey(ctx, s.pool, caller, key)
	switch {
	case err != nil:
		return approvals.Ticket{}, pg.Classify(err)
	case !used.same || used.tooLate:
		return approvals.Ticket{}, pg.NotFound()
	}
	return used.ticket, nil
}

// KeyedAny returns the ticket that a caller's key has opened, and whether it was for the same request. It returns
// CodeNotFound if the key is unused.
func (s *Store) KeyedAny(ctx context.Context, caller string, key IdempotencyKey) (t approvals.Ticket, same bool, err error) {
	used, err := s.readKey(ctx, s.pool, caller, key)
	return used.ticket, used.same, pg.Classify(err)
}

// rowQuerier is a pool or a transaction.
type rowQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// readKey reads a caller's key with its ticket. It returns [pgx.ErrNoRows] if the key is unused.
func (s *Store) readKey(ctx context.Context, from rowQuerier, caller string, key IdempotencyKey) (usedKey, error) {
	var stored []byte
	var now time.Time
	t, _, err := ScanFull(s.box, from.QueryRow(ctx, `SELECT`+FullColumns+`, k.fingerprint, clock_timestamp()`+From+`
		JOIN idempotency_keys k ON k.ticket_id = t.id
		WHERE k.caller = $1 AND k.route = $2 AND k.key = $3 AND t.caller = $1`, caller, key.Route, key.Key), &stored, &now)
	if err != nil {
		return usedKey{}, err
	}
	return usedKey{ticket: t, same: key.matches(stored, t), tooLate: tooLateToReplay(t.FinishedAt, now)}, nil
}

// keyTooLate reports whether a held request has found the ticket by its key, too late for a replay. The key of a call that
// was neither sent nor denied stays free for a retry.
func (c *candidate) keyTooLate() bool {
	hasOutcome := c.sent != nil || c.state == approvals.Denied
	return c.found != foundByRequest && hasOutcome && tooLateToReplay(orZero(c.ended), c.now)
}

// formerKeySQL selects a ticket that the key $3 has opened under one of the names $4, or has joined under one of the
// buckets $5. It selects null if the key is also used under the caller's present name.
const formerKeySQL = `SELECT max(ticket_id) FROM (
		SELECT ticket_id FROM idempotency_keys WHERE caller = ANY ($4) AND route = $2 AND key = $3
		UNION ALL SELECT ticket_id FROM ticket_joins WHERE bucket = ANY ($5)) former
	WHERE NOT EXISTS (SELECT FROM idempotency_keys WHERE caller = $1 AND route = $2 AND key = $3)`

// refuseFormerKeys refuses the submits whose key their caller has used under a former name, and returns the others. The
// caller cannot read that ticket any more, so a replay is no option. It makes no query unless a caller was renamed.
func refuseFormerKeys(ctx context.Context, tx *Tx, submits []*submission) ([]*submission, error) {
	queued := false
	for _, sub := range submits {
		req := sub.req
		names := req.Directory.Register.FormerCallers(req.Submission.Caller)
		if len(names) == 0 || req.Key.Route == unkeyedRoute || sub.tookKeyOf != nil {
			continue
		}
		var buckets [][]byte
		for _, name := range names {
			former := SubmitRequest{Submission: approvals.Submission{Caller: name}, Key: req.Key}
			buckets = append(buckets, former.keyBucket())
		}
		queued = true
		tx.Queue(formerKeySQL, req.Submission.Caller, req.Key.Route, req.Key.Key, names, buckets).QueryRow(func(row pgx.Row) error {
			var id *string
			err := row.Scan(&id)
			if id != nil {
				sub.err = &KeyReusedError{Ticket: *id, Why: FormerCaller}
			}
			return err
		})
	}
	if !queued {
		return submits, nil
	}
	if err := tx.Flush(ctx); err != nil {
		return nil, fmt.Errorf("look for keys under former names: %w", err)
	}
	return slices.DeleteFunc(slices.Clone(submits), func(sub *submission) bool { return sub.err != nil }), nil
}
