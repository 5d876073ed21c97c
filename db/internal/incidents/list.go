// Package incidents computes the list of what needs an operator, and tracks which incidents were announced.
package incidents

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/internal/execution"
	"countersign/db/internal/pg"
	"countersign/internal/incident"
)

// Store reads and tracks incidents.
type Store struct{ pool *pgxpool.Pool }

// New returns a Store.
func New(pool *pgxpool.Pool) *Store { return &Store{pool: pool} }

// Each of these selects the fields of [incident.Incident].
const (
	ofProcesses = `SELECT i.kind, i.subject, min(i.since), count(*), (array_agg(p.host ORDER BY i.since))[1]
		FROM processes p, jsonb_to_recordset(p.incidents) AS i (kind text, subject text, since timestamptz)
		WHERE p.seen_at > statement_timestamp() - $1::interval GROUP BY 1, 2`

	rejecting          = ` FROM (` + execution.RejectionsSQL + `) r WHERE rejects`
	credentialRejected = `SELECT '` + string(incident.CredentialRejected) + `', upstream, since, 0, ''` + rejecting

	// No one tries a call under on_repeat while no request waits for it, so only a recent failure counts.
	upstreamFailing = `SELECT '` + string(incident.UpstreamFailing) + `', w.upstream, min(f.first_at), count(*), min(f.ticket_id) COLLATE "default"
		FROM call_failures f, LATERAL (
			SELECT c.upstream, CASE WHEN c.plan ? 'on_repeat' THEN f.last_at ELSE statement_timestamp() END AS until
			FROM tickets t JOIN calls c ON c.ticket_id = t.id
			WHERE t.id = f.ticket_id AND t.approved_at = f.approved_at AND ` + pg.UnindexedState + ` IN ('approved', 'executing') OFFSET 0) w
		WHERE w.until > statement_timestamp() - interval '5 minutes' AND w.upstream NOT IN (SELECT upstream` + rejecting + `)
		GROUP BY 2 HAVING max(w.until) - min(f.first_at) >= interval '5 minutes'`

	// A person who has disabled an endpoint knows of it.
	receiverFailing = `SELECT '` + string(incident.ReceiverFailing) + `', e.id COLLATE "default", e.failing_since, d.pending, e.caller
		FROM callback_endpoints e, LATERAL (
			SELECT count(*) AS pending FROM (SELECT FROM deliveries WHERE endpoint_id = e.id AND state = 'pending' LIMIT 50000) d) d
		WHERE e.failing_since <= statement_timestamp() - interval '10 minutes' AND d.pending > 0
		AND (e.disabled_at IS NULL OR starts_with(e.disabled_by, 'worker_'))`

	callbacksGivenUp = `SELECT '` + string(incident.CallbacksGivenUp) + `', d.id COLLATE "default", min(a.at), count(*), min(d.caller)
		FROM (SELECT * FROM delivery_attempts WHERE next_at IS NULL AND status NOT BETWEEN 200 AND 299
			AND at > statement_timestamp() - interval '1 day' ORDER BY at DESC LIMIT 10000) a, LATERAL (
			SELECT e.id, e.caller FROM deliveries d JOIN callback_endpoints e ON e.id = d.endpoint_id
			WHERE d.ticket_id = a.ticket_id AND d.seq = a.seq AND d.attempts = a.number AND d.state || '' = 'exhausted'
			AND (SELECT shredded_at IS NULL FROM tickets WHERE id = a.ticket_id) OFFSET 0) d
		GROUP BY 2`

	callsInDoubt = `SELECT '` + string(incident.CallsInDoubt) + `', c.upstream, min(t.finished_at), count(*), min(t.id) COLLATE "default" FROM (
			(SELECT id, state, finished_at, result, problem, grant_state FROM tickets WHERE state = 'outcome_unknown' LIMIT 50000)
			UNION ALL SELECT id, state, finished_at, result, problem, grant_state FROM tickets
			WHERE state = 'failed' AND cardinality(tiers) > 0 AND finished_at > statement_timestamp() - interval '7 days'
		) t, LATERAL (SELECT upstream, method FROM calls WHERE ticket_id = t.id OFFSET 0) c
		WHERE CASE WHEN t.state = 'outcome_unknown' THEN true
			WHEN t.problem->>'code' = 'resolved_as_failed' THEN false
			WHEN ended_in_doubt(t.state, send_state(t.state, t.result, t.problem, t.grant_state, t.id), c.method, t.result, t.problem)
			THEN ticket_finding(t.id) IS NULL END
		GROUP BY 2`

	listSQL = ofProcesses + ` UNION ALL ` + credentialRejected + ` UNION ALL ` + upstreamFailing + ` UNION ALL ` + receiverFailing +
		` UNION ALL ` + callbacksGivenUp + ` UNION ALL ` + callsInDoubt + ` ORDER BY 3, 1, 2`
)

// Incidents lists what needs an operator now, oldest first. It reads only the database, so every process gets the same list.
func (s *Store) Incidents(ctx context.Context) (list []incident.Incident, err error) {
	b := &pgx.Batch{}
	queueList(b, &list)
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, pg.Classify(fmt.Errorf("list incidents: %w", err))
	}
	return list, nil
}

func queueList(b *pgx.Batch, list *[]incident.Incident) {
	b.Queue(listSQL, execution.ProcessSeen).Query(func(rows pgx.Rows) (err error) {
		*list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[incident.Incident])
		return err
	})
}

// ReportIncidents records the incidents that only one process knows of. They end with that process.
func (s *Store) ReportIncidents(ctx context.Context, process string, own []incident.Incident) error {
	_, err := s.pool.Exec(ctx, `UPDATE processes SET incidents = $2 WHERE id = $1 AND incidents <> $2`, process, pg.MustJSON(append([]incident.Incident{}, own...)))
	return pg.Classify(err)
}
