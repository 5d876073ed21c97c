package execution

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// Jobs run in any order, so the claim keeps the order of calls: it queues a call that has another one ahead of it.

const orderPrefix = "order/"

// OrderLane returns the lane of the calls that must be sent one after another with this one, if there are such calls.
func OrderLane(t approvals.Ticket) (Lane, bool) {
	l := Lane{order: orderLaneName(t)}
	return l, l.order != ""
}

func (l Lane) isOrder() bool { return l.order != "" }

func orderLaneName(t approvals.Ticket) string {
	if !t.Ordered() {
		return ""
	}
	target := t.Target()
	if target == "" {
		return ""
	}
	return laneOfTarget(target)
}

func laneOfTarget(target string) string {
	return fmt.Sprintf("%s%x", orderPrefix, sha256.Sum256([]byte(target)))
}

// adoptOlderLane moves the calls that release 0.6.0 has queued for a ticket's URL into the ticket's lane, so that they
// stay ahead of it. That release names a lane after the URL as it is written.
func adoptOlderLane(tx *tickets.Tx, t approvals.Ticket, lane string) {
	call := t.Folded().Call
	older := laneOfTarget(call.Upstream + " " + call.Path + "?" + call.Query)
	if lane != "" && lane != older {
		tx.Queue(`UPDATE call_order SET lane = $2 WHERE lane = $1`, older, lane)
	}
}

var (
	enterOrder = pg.NewBulk(`INSERT INTO call_order ($names) SELECT * FROM $rows
		ON CONFLICT (ticket_id) DO UPDATE SET ready_at = excluded.ready_at, due_at = excluded.due_at`,
		`ticket_id text, upstream text, lane text, ready_at timestamptz, due_at timestamptz`)
	leaveOrder = pg.NewBulk(`DELETE FROM call_order WHERE ticket_id = ANY (ARRAY(SELECT id FROM $rows))`, `id text`)
)

// OrderHook keeps the table call_order current. It must run for every transition.
func OrderHook(_ context.Context, tx *tickets.Tx, c *tickets.Change) error {
	switch t := c.Transition.Ticket; {
	case t.Ordered() && (!t.ApprovedAt.Equal(c.Before.ApprovedAt) || t.AwaitsRetry()):
		lane := orderLaneName(t)
		adoptOlderLane(tx, t, lane)
		tx.AddRow(enterOrder, t.ID, t.Call.Upstream, pg.NullText(lane), t.ReadyAt(), pg.Null(t.RetryAt()))
	case !t.Ordered() && c.Before.Ordered():
		tx.AddRow(leaveOrder, t.ID)
	}
	return nil
}

// holdsPlace is the condition that the call of a row in call_order holds up later ones. It does not if it waits for
// people, or for a request that is not there. A call that waits for its time is later than any that is due.
func holdsPlace(row string) string {
	return `EXISTS (SELECT` + tickets.From + `WHERE t.id = ` + row + `.ticket_id AND ` + pg.UnindexedState + ` IN ('approved', 'executing')
		AND (NOT ` + tickets.AwaitsRequestSQL + `
			OR EXISTS (SELECT FROM ticket_joins j WHERE j.ticket_id = t.id AND j.waiting_until > statement_timestamp() OFFSET 0)) OFFSET 0)`
}

// isBehind is the condition that the lane of a row in call_order has an earlier call, or one that is being sent.
func isBehind(row string) string {
	return `(EXISTS (SELECT FROM call_order x WHERE x.lane = ` + row + `.lane
			AND (x.ready_at, x.ticket_id) < (` + row + `.ready_at, ` + row + `.ticket_id) AND ` + holdsPlace("x") + ` OFFSET 0)
		OR EXISTS (SELECT FROM call_order x WHERE x.lane = ` + row + `.lane AND x.ticket_id <> ` + row + `.ticket_id
			AND (SELECT claimed_by IS NOT NULL FROM tickets WHERE id = x.ticket_id) OFFSET 0))`
}

var (
	behindSQL = `SELECT EXISTS (SELECT FROM call_order me WHERE me.ticket_id = $1 AND ` + isBehind("me") + `)`
	// olderReadySQL looks for a call to the same upstream whose turn is before $3, and that waits for nothing but that
	// upstream. $2 lists the delays that affect only some of its calls.
	olderReadySQL = `SELECT EXISTS (SELECT FROM call_order me JOIN call_order o
			ON o.upstream = me.upstream AND (o.ready_at, o.ticket_id) < ($3, me.ticket_id)
		WHERE me.ticket_id = $1 AND o.ticket_id <> $1 AND (o.due_at IS NULL
			OR o.due_at <= statement_timestamp() AND (SELECT execution_started_at FROM tickets WHERE id = o.ticket_id) < $3)
		AND ` + holdsPlace("o") + ` AND NOT ` + isBehind("o") + `
		AND NOT EXISTS (SELECT` + CurrentDelays + ` AND d.ticket_id = o.ticket_id AND d.reason = ANY($2) OFFSET 0))`
	ownDelays = []approvals.Delay{approvals.DelayApprovers, approvals.DelayConfig, approvals.DelayCaller}
)

// aloneSQL tests that the lane $1 has no call but $2. Its lock keeps a new call from queueing until the transaction ends.
const aloneSQL = `SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0)) AND NOT EXISTS (SELECT FROM call_order WHERE lane = $1 AND ticket_id <> $2)`

// placeInOrder is where a call stands in its [OrderLane].
type placeInOrder struct {
	locked bool // no other transaction can claim a call of the lane
	behind bool
}

// queueRead locks the ticket's lane and reads its place. A shared transaction does not wait for the lock.
func (p *placeInOrder) queueRead(tx *tickets.Tx, id string) {
	lock := `pg_try_advisory_xact_lock(hashtextextended(lane, 0))`
	if tx.Exclusive {
		lock = `pg_advisory_xact_lock(hashtextextended(lane, 0)) IS NOT NULL`
	}
	tx.Queue(`SELECT (SELECT `+lock+` FROM call_order WHERE ticket_id = $1) IS NOT false`, id).QueryRow(func(row pgx.Row) error {
		return row.Scan(&p.locked)
	})
	tx.Queue(behindSQL, id).QueryRow(func(row pgx.Row) error { return row.Scan(&p.behind) })
}

// certain reports whether a shared transaction may rely on the place. A call that awaits a request may not hold its
// place, so the same transaction could claim a later call too.
func (p *placeInOrder) certain(t approvals.Ticket) bool { return p.locked && !t.AwaitsRequest() }

// yieldsOnlySlot reports whether the call's upstream has one slot, and a call with an earlier turn is ready for it.
func yieldsOnlySlot(ctx context.Context, tx pgx.Tx, t approvals.Ticket, lanes []Lane) (yields bool, err error) {
	if t.Ordered() && slices.ContainsFunc(lanes, func(l Lane) bool { return l.Upstream != "" && l.Slots == 1 }) {
		err = tx.QueryRow(ctx, olderReadySQL, t.ID, ownDelays, turnOf(t)).Scan(&yields)
	}
	return yields, err
}

// TakeUnblocked removes up to n tickets from the queues of their [OrderLane], because no call is ahead of them any more.
// Enqueue a job for each. After an upgrade, the two tables can have different names for a ticket's lane.
func (s *Store) TakeUnblocked(ctx context.Context, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `DELETE FROM lane_waiting WHERE ticket_id IN (
		SELECT ticket_id FROM (SELECT o.* FROM lane_waiting w JOIN call_order o USING (ticket_id)
			WHERE starts_with(w.lane, '`+orderPrefix+`') OFFSET 0) me
		WHERE NOT `+isBehind("me")+` LIMIT $1) RETURNING ticket_id`, n)
}
