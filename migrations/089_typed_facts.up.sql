-- A problem has a cause and flags. Older rows have only a sentence, and stay as they are.
BEGIN;

-- This is outcome.Read in SQL. It is not inlined, because every write of a ticket prepares the conditions of its indexes.
-- For the same reason, every role may execute it.
CREATE OR REPLACE FUNCTION typed_problem(problem jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
DECLARE
    restored constant text := 'the call may already have been sent, because the database was restored to an earlier state; ';
    may_have_acted constant text := 'the call may have taken effect, so check the upstream before you repeat it; ';
    code text;
    sentence text;
BEGIN
    IF problem ? 'cause' THEN
        RETURN problem;
    END IF;
    code := problem->>'code';
    sentence := problem->>'detail';
    IF starts_with(sentence, restored) THEN
        problem := problem || '{"restored": true}';
        sentence := substr(sentence, length(restored) + 1);
    END IF;
    IF starts_with(sentence, may_have_acted) THEN
        problem := problem || '{"may_have_acted": true}';
        sentence := substr(sentence, length(may_have_acted) + 1);
    END IF;
    RETURN problem || jsonb_build_object('cause', CASE
        WHEN code = 'cancelled' AND sentence ~ '^withdrawn by the caller' THEN 'caller_withdrew'
        WHEN code = 'expired' AND sentence = 'nobody decided in time' THEN 'nobody_decided'
        WHEN code = 'approval_stale' AND sentence ~ '^(the database|the start of the call was delayed)' THEN 'outage'
        WHEN code = 'no_answer' AND sentence LIKE '%(timeout)' THEN 'timeout'
        WHEN code = 'policy_tightened' AND sentence ~ 'its requester .* is inactive, because ' THEN 'requester_inactive'
        WHEN code = 'upstream_error' AND sentence ~ 'its retry_on no longer allows another attempt' THEN 'retry_unlisted'
        WHEN code = 'upstream_error' AND sentence ~ ', but ' THEN 'despite_status'
        WHEN code = 'upstream_error' AND sentence ~ 'the upstream answered [0-9]+$' THEN 'status'
        ELSE code END);
END $$;
COMMENT ON FUNCTION typed_problem(jsonb) IS 'A ticket''s problem with its cause and its flags. They are read from the sentence if an older release stored the problem.';

CREATE OR REPLACE FUNCTION send_state(state text, result jsonb, problem jsonb, grant_state jsonb, ticket text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT CASE
        WHEN result IS NOT NULL OR state = 'succeeded' OR grant_state ? 'run' AND grant_state->>'id' = ticket THEN 'sent'
        WHEN state IN ('executing', 'outcome_unknown') OR problem->>'code' = 'resolved_as_failed'
            OR public.typed_problem(problem) ? 'restored' THEN 'unknown'
        ELSE 'not_sent' END
$$;

CREATE OR REPLACE FUNCTION ended_in_doubt(state text, send_state text, method text, result jsonb, problem jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(send_state = 'unknown' OR state = 'failed' AND (
        (result->>'status')::integer >= 500 AND method NOT IN ('GET', 'HEAD', 'OPTIONS')
        OR public.typed_problem(problem) ?| '{restored,may_have_acted}'), false)
$$;

DROP INDEX IF EXISTS tickets_ended_restored, tickets_failed_allowed;
CREATE INDEX tickets_ended_restored ON tickets (finished_at) WHERE state IN ('denied', 'expired', 'cancelled')
    AND typed_problem(problem) ? 'restored';
CREATE INDEX tickets_failed_allowed ON tickets (finished_at) WHERE state = 'failed' AND cardinality(tiers) = 0
    AND typed_problem(problem) ?| '{restored,may_have_acted}';

COMMIT;
