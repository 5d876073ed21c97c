package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
)

const (
	// laterEvents bounds the audit events that one search for later writes reads. A call has about five.
	laterEvents = 200_000
	// laterCalls and laterBytes bound the calls that it decrypts.
	laterCalls = 1000
	laterBytes = 8 << 20
)

// laterWritesSQL lists the targets of the writes that were sent after the time $2, each with up to $4 of its tickets, except
// for ticket $1. A call that was still running then may have arrived later, so it counts too. A row with an empty method
// means that the search reached its limit.
//
// It starts from the audit events, because only they have an index by time: a ticket can be sent days after it was opened.
const laterWritesSQL = `WITH recent AS MATERIALIZED (SELECT ticket_id FROM audit_events WHERE at >= $2 ORDER BY at LIMIT $3),
		active AS (SELECT ticket_id FROM recent UNION SELECT id FROM tickets WHERE claimed_by IS NOT NULL)
	SELECT c.upstream, c.method, c.path, c.query, (array_agg(t.id))[1:$4::int] FROM active a,
		LATERAL (SELECT ticket_id, upstream, method, path, query FROM calls
			WHERE ticket_id = a.ticket_id AND method IN ('POST', 'PUT', 'PATCH', 'DELETE') LIMIT 1) c,
		LATERAL (SELECT * FROM tickets WHERE id = c.ticket_id LIMIT 1) t
	WHERE t.id <> $1 AND ` + sentAt + ` IS NOT NULL AND coalesce(t.finished_at, 'infinity') > $2
	GROUP BY c.upstream, c.method, c.path, c.query
	UNION ALL SELECT '', '', '', '', NULL WHERE (SELECT count(*) FROM recent) = $3`

// laterContentSQL reads the encrypted calls of the tickets $1. Those after the first $2 bytes are null.
const laterContentSQL = `SELECT t.id, c.upstream, c.method, c.path, c.query,
		CASE WHEN sum(octet_length(c.sealed)) OVER (ORDER BY t.id) <= $2 THEN c.sealed END, ` + encryption.KeyOf + `
	FROM unnest($1::text[]) AS u(id),
		LATERAL (SELECT * FROM calls WHERE ticket_id = u.id LIMIT 1) c,
		LATERAL (SELECT id, caller FROM tickets WHERE id = u.id LIMIT 1) t`

// laterWrites says what the calls after a candidate's call mean for it.
type laterWrites struct {
	// undo means that a call of any caller may have undone it, or that there are too many calls to tell.
	undo bool
	// bury means that a card's history may not reach back to it.
	bury bool
}

// laterWrites searches the calls after that of a candidate. The search costs more the older the candidate is, so it runs
// only under late_approval: send, and only for a ticket that the submit would otherwise join without its key.
func (s *Store) laterWrites(ctx context.Context, tx *Tx, sub *submission, c *candidate) (found laterWrites, err error) {
	if sub.repeat.OnRepeat || c.found != foundByRequest || c.sent == nil || !c.delayed || c.state == approvals.OutcomeUnknown {
		return found, nil
	}
	var (
		later       approvals.Call
		ids, unread []string
		samePath    int
	)
	call := sub.req.Submission.Call
	rows, _ := tx.Query(ctx, laterWritesSQL, c.id, *c.sent, laterEvents, laterCalls+1) // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&later.Upstream, &later.Method, &later.Path, &later.Query, &ids}, func() error {
		if later.Upstream == call.Upstream && later.Method == call.Method && later.Path == call.Path {
			samePath += len(ids)
		}
		switch {
		case later.Method == "":
			found.undo = true
		case sub.repeat.NeedsContent(call, later):
			unread = append(unread, ids...)
		default:
			found.undo = found.undo || sub.repeat.UndoneBy(call, later)
		}
		return nil
	})
	found.bury = samePath >= buriedAfter(call)
	found.undo = found.undo || len(unread) > laterCalls
	if err == nil && !found.undo && len(unread) > 0 {
		found.undo, err = s.undoneByContent(ctx, tx, sub, unread)
	}
	if err != nil {
		return laterWrites{}, fmt.Errorf("look for writes after ticket %s: %w", c.id, err)
	}
	return found, nil
}

// undoneByContent decrypts the calls of some tickets, and reports whether one may have undone that of a submit. A call
// that cannot be read may have.
func (s *Store) undoneByContent(ctx context.Context, tx *Tx, sub *submission, ids []string) (undone bool, err error) {
	var (
		id     string
		target approvals.Call
		sealed []byte
		key    encryption.KeptKey
	)
	rows, _ := tx.Query(ctx, laterContentSQL, ids, laterBytes) // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&id, &target.Upstream, &target.Method, &target.Path, &target.Query, &sealed, &key}, func() error {
		if later := target; !undone {
			readable := sealed != nil && key != nil && encryption.OpenCall(s.box, sealed, key, id, &later) == nil
			undone = !readable || sub.repeat.UndoneBy(sub.req.Submission.Call, later)
		}
		return nil
	})
	return undone, err
}

// buriedAfter is how many later calls to its path can hide a call from the card of an earlier release.
func buriedAfter(call approvals.Call) int {
	const bytes, slack = 8 << 20, 1024
	return max(min(historyTickets, bytes/(len(call.Body)+slack)), 4)
}
