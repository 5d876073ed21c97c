package incidents

import (
	"context"

	"github.com/jackc/pgx/v5"

	"countersign/approvals/httpmethod"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/internal/incident"
)

// inDoubt selects the unknown outcomes, and the unresolved calls of the last week that may have taken effect: approved ones
// that failed, and those that ended unsent after a restore. An allowed read is harmless: it changed nothing, whatever
// became of it. A call that reserves a unique value is listed whatever its age and its rule are.
// Each part of the union repeats the condition of an index.
const inDoubt = doubtCandidates + doubtFilter

const doubtCandidates = `(SELECT t.id, t.finished_at, c.upstream, c.allowed, t.result->>'status' AS status, c.allowed AND (c.method IN ` + httpmethod.ReadsSQL + `
		OR EXISTS (SELECT FROM unanswered_reads WHERE ticket_id = t.id)) AS harmless FROM (
		(SELECT id, state, finished_at, result, problem, grant_state, tiers FROM tickets WHERE state = 'outcome_unknown' ORDER BY finished_at DESC LIMIT 50000)
		UNION ALL SELECT id, state, finished_at, result, problem, grant_state, tiers FROM tickets
		WHERE state = 'failed' AND cardinality(tiers) > 0 AND finished_at > statement_timestamp() - interval '7 days'
		UNION ALL SELECT id, state, finished_at, result, problem, grant_state, tiers FROM tickets
		WHERE state IN ('denied', 'expired', 'cancelled') AND finished_at > statement_timestamp() - interval '7 days'
		AND typed_problem(problem) ? 'restored'
		UNION SELECT id, state, finished_at, result, problem, grant_state, tiers FROM tickets t
		WHERE id = ANY (ARRAY(` + reservations.Unsettled + `)) AND ` + pg.UnindexedState + ` IN ('failed', 'denied', 'expired', 'cancelled')`

// failedAllowed adds the allowed calls of the last week that failed in doubt. They raise no incident of this kind, because
// their upstream's incident counts them.
const failedAllowed = ` UNION (SELECT id, state, finished_at, result, problem, grant_state, tiers FROM tickets
		WHERE state = 'failed' AND cardinality(tiers) = 0 AND finished_at > statement_timestamp() - interval '7 days'
		AND typed_problem(problem) ?| '{restored,may_have_acted}'
		ORDER BY finished_at DESC LIMIT 50000)`

const doubtFilter = `) t, LATERAL (SELECT upstream, method, plan->>'action' = 'allow' AND cardinality(t.tiers) = 0 AND NOT plan ? 'unique' AS allowed
		FROM calls WHERE ticket_id = t.id OFFSET 0) c
	WHERE CASE WHEN t.state = 'outcome_unknown' THEN true
		WHEN t.problem->>'code' = 'resolved_as_failed' THEN false
		WHEN ended_in_doubt(t.state, send_state(t.state, t.result, t.problem, t.grant_state, t.id), c.method, t.result, t.problem)
		THEN newest_finding(t.id) IS NULL END) d`

// callsInDoubt selects one incident for each upstream, with its latest $1 calls.
const callsInDoubt = `SELECT upstream, min(finished_at), count(*), min(id) COLLATE "default", max(finished_at), bool_or(status = '500') IS TRUE,
		jsonb_agg(jsonb_build_object('ticket', id, 'at', finished_at) ORDER BY finished_at) FILTER (WHERE place <= $1)
	FROM (SELECT *, row_number() OVER (PARTITION BY upstream ORDER BY finished_at DESC) AS place FROM ` + inDoubt + ` WHERE NOT harmless) numbered
	GROUP BY upstream`

func scanDoubts(row pgx.CollectableRow) (incident.Incident, error) {
	i := incident.Incident{Kind: incident.CallsInDoubt}
	err := row.Scan(&i.Subject, &i.Since, &i.Count, &i.Detail, &i.LastAt, &i.Got500, &i.Doubts)
	return i, err
}

// CallsInDoubt lists the tickets that wait for an operator's resolution, newest first. Allowed calls follow the others,
// because an outage can leave thousands of them. Allowed reads come last.
func (s *Store) CallsInDoubt(ctx context.Context) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT id FROM `+doubtCandidates+failedAllowed+doubtFilter+` ORDER BY allowed, harmless, finished_at DESC, id`)
}
