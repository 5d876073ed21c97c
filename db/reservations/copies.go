package reservations

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/call/unique"
)

// alike selects the tickets other than $1 that have one of some equal or similar digests.
func alike(equal, similar string) string {
	return `(SELECT ticket_id, kind, bool_or(equal) AS equal FROM (
			SELECT ticket_id, kind, true AS equal FROM unique_values WHERE digest = ANY (` + equal + `)
			UNION ALL SELECT ticket_id, kind, false FROM similar_values WHERE digest = ANY (` + similar + `)
		) v WHERE ticket_id <> $1 GROUP BY ticket_id, kind) o`
}

// originalsOf selects what became of some tickets. It has those that reserve their values, and those that were denied by a
// person, were stopped or have bounced within their for.
func originalsOf(others string) string {
	return `SELECT o.kind, s.status, o.ticket_id, o.equal, t.created_at, s.person, s.reason, u.asks FROM ` + others + `,
		LATERAL (SELECT state, created_at, finished_at FROM tickets WHERE id = o.ticket_id OFFSET 0) t,
		LATERAL (SELECT max(kept_for) AS kept_for, bool_and(asks) AS asks FROM unique_values WHERE ticket_id = o.ticket_id AND kind = o.kind) u,
		LATERAL (
			SELECT 0 AS rank, status, '' AS person, '' AS reason FROM reservations r WHERE r.ticket_id = o.ticket_id AND r.kind = o.kind
			UNION ALL SELECT fate.* FROM (SELECT took_effect, found_at, finding_reason FROM audit.effects WHERE ticket = o.ticket_id OFFSET 0) e,
				LATERAL (` + withoutEffect + `) fate
			WHERE e.took_effect = 'no' AND greatest(t.finished_at, e.found_at) + u.kept_for > statement_timestamp()
			ORDER BY 1 LIMIT 1) s`
}

// withoutEffect selects why the call of the ticket o had no effect, if its copy must be told. t is its row in tickets, and e
// that in audit.effects.
const withoutEffect = `(SELECT 1, '` + string(unique.Denied) + `', person, comment FROM decisions
		WHERE ticket_id = o.ticket_id AND verdict = 'deny' AND t.state = 'denied' ORDER BY comment = '', seq DESC LIMIT 1)
	UNION ALL (SELECT 2, '` + string(unique.Stopped) + `', person, reason FROM stops WHERE ticket = o.ticket_id LIMIT 1)
	UNION ALL (SELECT 3, '` + string(unique.Bounced) + `', '', coalesce(e.finding_reason, '') FROM reversals WHERE ticket = o.ticket_id LIMIT 1)`

// followsRestoreStop tests that a call replaces or repeats one that was submitted during a restore stop, and was never sent.
// No approver has then ruled out that the restore lost the same call.
const followsRestoreStop = `EXISTS (SELECT FROM similar_values v WHERE (v.ticket_id = $1 OR v.digest = ANY ($3)) AND v.in_restore_stop
	AND (SELECT execution_started_at IS NULL FROM tickets WHERE id = v.ticket_id))`

// bouncedOf selects those of some tickets for which the upstream may have stored a success that a finding has disproved. They
// got a 2xx, or an operator had found that they took effect.
func bouncedOf(others string) string {
	return `SELECT o.ticket_id FROM ` + others + `, LATERAL (SELECT state, result FROM tickets WHERE id = o.ticket_id OFFSET 0) t
		WHERE newest_finding(o.ticket_id)->>'outcome' = 'failed' AND ((t.result->>'status')::integer / 100 = 2 OR t.state = 'succeeded'
			OR EXISTS (SELECT FROM findings f WHERE f.stream = ('ticket/' || o.ticket_id) COLLATE "default" AND f.outcome = 'succeeded' OFFSET 0))`
}

var (
	alikeValues = alike(`$2`, `$3`)
	alikeTicket = alike(`ARRAY(SELECT digest FROM unique_values WHERE ticket_id = $1)`, `ARRAY(SELECT digest FROM similar_values WHERE ticket_id = $1)`)

	isCopySQL = `SELECT EXISTS (` + originalsOf(alikeValues) + ` WHERE s.status <> '` + string(unique.Bounced) + `'),
		EXISTS (SELECT FROM audit_status WHERE held) OR ` + followsRestoreStop
	// originalsSQL has $2 tickets, oldest first, and then a count of the others by status. They are the newest, but no repeat
	// that waits or was denied displaces the newest of another status. A ticket under two kinds comes once. A restore stop and
	// an unreadable value each have a row without a ticket.
	originalsSQL = `WITH once AS (SELECT DISTINCT ON (ticket_id) * FROM (` + originalsOf(alikeTicket) + `) originals ORDER BY ticket_id, asks, equal DESC, kind),
		marked AS (SELECT *, ticket_id = max(ticket_id) OVER (PARTITION BY status)
			AND status NOT IN ('` + string(unique.Waiting) + `', '` + string(unique.Denied) + `') AS stays FROM once),
		numbered AS (SELECT *, row_number() OVER (ORDER BY stays DESC, ticket_id DESC) AS n FROM marked)
		SELECT kind, status, ticket_id, equal, created_at, person, reason, 0 FROM numbered WHERE n <= $2
		UNION SELECT '', status, '', false, NULL, '', '', count(*) FROM numbered WHERE n > $2 GROUP BY status
		UNION SELECT kind, '` + string(unique.Lost) + `', '', false, NULL, '', '', 0 FROM similar_values WHERE ticket_id = $1 AND in_restore_stop
		UNION SELECT kind, '` + string(unique.Unreadable) + `', '', false, NULL, '', '', 0 FROM unique_values WHERE ticket_id = $1 AND unreadable
		ORDER BY 5, 3, 2, 1`
	// atSendSQL selects the collision of the ticket $1, or else a similar ticket that a finding has made count since its submit.
	atSendSQL = `SELECT kind, status, ticket_id, true FROM (` + ofTicketSQL + `) collision
		UNION ALL SELECT o.kind, '` + string(unique.TookEffect) + `', o.ticket_id, false FROM ` + alikeTicket + `
		WHERE (newest_finding(o.ticket_id)->>'at')::timestamptz > (SELECT created_at FROM tickets WHERE id = $1)
			AND EXISTS (SELECT FROM reservations r WHERE r.ticket_id = o.ticket_id AND r.kind = o.kind OFFSET 0)
		ORDER BY 4 DESC LIMIT 1`
	bouncedSQL = bouncedOf(alikeValues)
	// BouncedBeside selects the bounced tickets whose values are equal or similar to those of the ticket $1.
	BouncedBeside = bouncedOf(alikeTicket)
)

// Suspicion says why a new call is a possible copy. It is zero if the call is none.
type Suspicion struct{ HasOriginal, RestoreStop, Unreadable bool }

// QueueSuspicion reads whether a new call is a possible copy. It ignores the ticket except, which may be "".
func QueueSuspicion(queue Queue, v Values, except string, into *Suspicion) {
	into.Unreadable = slices.ContainsFunc(v.Equal, func(row Value) bool { return row.Unreadable })
	queue(isCopySQL, except, digestsOf(v.Equal), digestsOf(v.Similar)).QueryRow(func(row pgx.Row) error {
		return row.Scan(&into.HasOriginal, &into.RestoreStop)
	})
}

// maxOriginals is how many tickets a warning names.
const maxOriginals = 3

// QueueOriginals reads what became of the tickets whose values are equal or similar to those of the ticket id.
func QueueOriginals(queue Queue, id string, into *[]unique.Original) {
	queue(originalsSQL, id, maxOriginals).Query(func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (o unique.Original, err error) {
			var at pgtype.Timestamptz
			err = row.Scan(&o.Kind, &o.Status, &o.Ticket, &o.Equal, &at, &o.DeniedBy, &o.Reason, &o.Others)
			o.At = at.Time.UTC()
			return o, err
		})
		return err
	})
}

// QueueAtSend reads an equal ticket that reserves a value of the ticket id, or else a similar one that was found to have
// taken effect after id was submitted. The result is zero if there is neither.
func QueueAtSend(queue Queue, id string, into *unique.Original) {
	queue(atSendSQL, id).QueryRow(func(row pgx.Row) error {
		*into = unique.Original{}
		if err := row.Scan(&into.Kind, &into.Status, &into.Ticket, &into.Equal); !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		return nil
	})
}

// QueueBounced lists the tickets with equal or similar values that seemed to take effect, and were then found to have had none.
func QueueBounced(queue Queue, v Values, into *[]string) {
	queue(bouncedSQL, "", digestsOf(v.Equal), digestsOf(v.Similar)).Query(func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
}

// OpenBeside lists the other open tickets whose values are equal or similar to those of the ticket id.
func OpenBeside(ctx context.Context, pool *pgxpool.Pool, id string) ([]string, error) {
	return pg.QueryIDs(ctx, pool, `SELECT o.ticket_id FROM `+alikeTicket+`, LATERAL (SELECT state FROM tickets WHERE id = o.ticket_id OFFSET 0) t
		WHERE t.state IN ('pending', 'needs_info')`, id)
}
