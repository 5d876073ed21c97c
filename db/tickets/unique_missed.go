package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/policy"
)

// missedSQL selects the calls to the upstream $1 that would reserve their values for the time $4, but do not under the kind
// $2 and the expressions $3. A ticket's policy digest tells which expressions gave its values.
const missedSQL = `WITH same AS MATERIALIZED (
		SELECT DISTINCT e.data->>'policy' AS policy FROM service_events e WHERE e.stream = 'config' AND e.data->>'version' IN (
			SELECT version FROM audit.config_versions, jsonb_array_elements(settings::jsonb->'rules') r
			WHERE r->'match'->>'upstream' = $1 AND r->'unique'->>'kind' = $2 AND r->'unique'->'by' = to_jsonb($3::text[])))
	SELECT t.caller, c.method, c.path FROM tickets t JOIN calls c ON c.ticket_id = t.id,
		LATERAL (SELECT took_effect FROM audit.effects WHERE ticket = t.id OFFSET 0) e
	WHERE c.upstream = $1 AND (coalesce(cardinality($5::text[]), 0) = 0 OR c.method = ANY ($5)) AND NOT c.plan ? 'run'
		AND CASE e.took_effect WHEN 'no' THEN false WHEN 'yes' THEN t.finished_at + $4::interval > now() ELSE true END
		AND NOT (c.plan->>'policy_digest' IN (SELECT policy FROM same)
			AND EXISTS (SELECT FROM unique_values u WHERE u.ticket_id = t.id AND u.kind = $2 AND u.kept_for >= $4::interval))`

// MissedByUnique counts the earlier tickets whose duplicates a rule with unique would not refuse for its whole time. It
// decrypts no call, so it ignores the rule's condition. After an error, it returns the count so far.
func (s *Store) MissedByUnique(ctx context.Context, config *policy.Config, rule int) (n int, _ error) {
	r := config.Rules[rule]
	rows, _ := s.pool.Query(ctx, missedSQL, r.Match.Upstream, r.Unique.Kind, r.Unique.By, r.Unique.For, r.Match.Methods) // ForEachRow returns the error
	var caller string
	call := approvals.Call{Upstream: r.Match.Upstream}
	_, err := pgx.ForEachRow(rows, []any{&caller, &call.Method, &call.Path}, func() error {
		if config.MayMatch(rule, caller, call) {
			n++
		}
		return nil
	})
	if err != nil {
		return n, pg.Classify(fmt.Errorf("count the tickets that rule %s misses: %w", r.Name, err))
	}
	return n, nil
}
