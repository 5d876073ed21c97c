package reservations

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/internal/pg"
	"countersign/internal/call/unique"
)

// alike selects the tickets other than $1 that have one of some equal or similar digests.
func alike(equal, similar string) string {
	return `(SELECT ticket_id, kind, bool_or(equal) AS equal FROM (
			SELECT ticket_id, kind, true AS equal FROM unique_values WHERE digest = ANY (` + equal + `)
			UNION ALL SELECT ticket_id, kind, false FROM similar_values WHERE digest = ANY (` + similar + `)
		) v WHERE ticket_id <> $1 GROUP BY ticket_id, kind) o`
}

// originalsOf selects the tickets that a call may be a copy of: similar ones that reserve their values, and equal
// or similar ones that a person has denied within their for. An equal ticket that reserves its values is a collision.
func originalsOf(others string) string {
	return `SELECT o.kind, s.status, o.ticket_id, o.equal FROM ` + others + `, LATERAL (
			SELECT status FROM reservations r WHERE r.ticket_id = o.ticket_id AND r.kind = o.kind AND NOT o.equal
			UNION ALL SELECT '` + string(unique.Denied) + `' FROM unique_values u, LATERAL (SELECT state, finished_at FROM tickets WHERE id = u.ticket_id OFFSET 0) t
			WHERE u.ticket_id = o.ticket_id AND u.kind = o.kind AND t.state = 'denied' AND t.finished_at + u.kept_for > statement_timestamp()
				AND EXISTS (SELECT FROM decisions d WHERE d.ticket_id = u.ticket_id AND d.verdict = 'deny' OFFSET 0)
			LIMIT 1) s`
}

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

	isCopySQL = `SELECT EXISTS (` + originalsOf(alikeValues) + `), EXISTS (SELECT FROM audit_status WHERE held) OR ` + followsRestoreStop
	// originalsSQL has a few tickets of each status, and a row without a ticket for a restore stop.
	originalsSQL = `SELECT kind, status, ticket_id, equal, others FROM (
			SELECT *, row_number() OVER (PARTITION BY kind, status ORDER BY ticket_id DESC) AS n, count(*) OVER (PARTITION BY kind, status) - 1 AS others
			FROM (` + originalsOf(alikeTicket) + `) originals) numbered WHERE n <= $2
		UNION SELECT kind, '` + string(unique.Lost) + `', '', false, 0 FROM similar_values WHERE ticket_id = $1 AND in_restore_stop
		ORDER BY 1, 2, 3 DESC`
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
type Suspicion struct{ HasOriginal, RestoreStop bool }

// QueueSuspicion reads whether a new call is a possible copy. It ignores the ticket except, which may be "".
func QueueSuspicion(queue Queue, v Values, except string, into *Suspicion) {
	queue(isCopySQL, except, digestsOf(v.Equal), digestsOf(v.Similar)).QueryRow(func(row pgx.Row) error {
		return row.Scan(&into.HasOriginal, &into.RestoreStop)
	})
}

// maxOriginals is how many tickets of one status a warning names.
const maxOriginals = 3

// QueueOriginals reads what the ticket id may be a copy of, newest first within a kind and a status.
func QueueOriginals(queue Queue, id string, into *[]unique.Original) {
	queue(originalsSQL, id, maxOriginals).Query(func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (o unique.Original, err error) {
			err = row.Scan(&o.Kind, &o.Status, &o.Ticket, &o.Equal, &o.Others)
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
