BEGIN;

CREATE OR REPLACE FUNCTION send_state(state text, result jsonb, problem jsonb, grant_state jsonb, ticket text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT CASE
        WHEN result IS NOT NULL OR state = 'succeeded' OR grant_state ? 'run' AND grant_state->>'id' = ticket THEN 'sent'
        WHEN state IN ('executing', 'outcome_unknown') OR problem->>'code' = 'resolved_as_failed'
            OR starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; ') THEN 'unknown'
        ELSE 'not_sent' END
$$;

CREATE OR REPLACE FUNCTION ended_in_doubt(state text, send_state text, method text, result jsonb, problem jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(send_state = 'unknown' OR state = 'failed' AND (
        (result->>'status')::integer >= 500 AND method NOT IN ('GET', 'HEAD', 'OPTIONS')
        OR starts_with(problem->>'detail', 'the call may have taken effect, so check the upstream before you repeat it; ')
        OR starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; ')), false)
$$;

DROP INDEX IF EXISTS tickets_ended_restored, tickets_failed_allowed;
CREATE INDEX IF NOT EXISTS tickets_ended_restored ON tickets (finished_at) WHERE state IN ('denied', 'expired', 'cancelled')
    AND starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; ');
CREATE INDEX IF NOT EXISTS tickets_failed_allowed ON tickets (finished_at) WHERE state = 'failed' AND cardinality(tiers) = 0 AND (
    starts_with(problem->>'detail', 'the call may have taken effect, so check the upstream before you repeat it; ')
    OR starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; '));
DROP FUNCTION IF EXISTS typed_problem(jsonb);

COMMIT;
