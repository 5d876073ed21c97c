package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
)

// laterEvents bounds the audit events that one search for later writes reads. A call has about five.
const laterEvents = 200_000

// laterWritesSQL lists the targets of the calls with one of the methods $3 that were sent after the time $2, except for
// ticket $1. A call that was still running then may have arrived later, so it counts too. A row with an empty method
// means that the search reached its limit.
//
// It starts from the audit events, because only they have an index by time: a ticket can be sent days after it was opened.
const laterWritesSQL = `WITH recent AS MATERIALIZED (SELECT ticket_id FROM audit_events WHERE at >= $2 ORDER BY at LIMIT $4),
		active AS (SELECT ticket_id FROM recent UNION SELECT id FROM tickets WHERE claimed_by IS NOT NULL)
	SELECT DISTINCT c.upstream, c.method, c.path FROM active a,
		LATERAL (SELECT ticket_id, upstream, method, path FROM calls WHERE ticket_id = a.ticket_id AND method = ANY($3) LIMIT 1) c,
		LATERAL (SELECT * FROM tickets WHERE id = c.ticket_id LIMIT 1) t
	WHERE t.id <> $1 AND ` + sentAt + ` IS NOT NULL AND coalesce(t.finished_at, 'infinity') > $2
	UNION ALL SELECT '', '', '' WHERE (SELECT count(*) FROM recent) = $4`

// mayBeUndone reports whether a call of any caller may have undone that of a candidate. That is also the result if too
// many calls have been made since. The search costs more the older the candidate is, so it runs only for a ticket that
// the submit would otherwise join.
func mayBeUndone(ctx context.Context, tx *Tx, p *submission, c *candidate) (undone bool, err error) {
	if c.sent == nil || !c.delayed || c.state == approvals.OutcomeUnknown {
		return false, nil
	}
	rows, _ := tx.Query(ctx, laterWritesSQL, c.id, *c.sent, p.repeat.UndoingMethods(), laterEvents) // ForEachRow returns the error
	var later approvals.Call
	_, err = pgx.ForEachRow(rows, []any{&later.Upstream, &later.Method, &later.Path}, func() error {
		undone = undone || later.Method == "" || p.repeat.UndoneBy(p.req.Submission.Call, later)
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("look for writes after ticket %s: %w", c.id, err)
	}
	return undone, nil
}
