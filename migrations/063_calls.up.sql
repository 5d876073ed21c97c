-- Stores where calls went, and gives auditors one view with the facts of each call.
BEGIN;

CREATE TABLE IF NOT EXISTS upstream_addresses (
    digest      text PRIMARY KEY CHECK (digest ~ '^[0-9a-f]{64}$'),
    base_url    text NOT NULL,
    set_headers jsonb NOT NULL,
    recorded_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
ALTER TABLE upstream_addresses OWNER TO countersign_owner;
COMMENT ON TABLE upstream_addresses IS 'The address of each upstream configuration that was in use. Only screens read it, for tickets that can no longer be approved.';
COMMENT ON COLUMN upstream_addresses.digest IS 'The upstream_digest in a ticket''s plan.';
COMMENT ON COLUMN upstream_addresses.base_url IS 'The base URL, without its query.';
GRANT SELECT, INSERT ON upstream_addresses TO countersign_app;

CREATE INDEX IF NOT EXISTS service_events_findings ON service_events (stream) WHERE type = 'call.checked';

CREATE OR REPLACE FUNCTION ticket_finding(ticket text) RETURNS jsonb LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
    RETURN (SELECT jsonb_build_object('outcome', s.data->>'outcome', 'reason', s.data->>'reason', 'at', s.at,
            'by', jsonb_build_object('kind', s.actor_kind, 'name', s.actor_name, 'via', s.actor_via, 'ref', s.actor_ref))
        FROM public.service_events s
        WHERE s.stream = ('ticket/' || ticket) COLLATE "default" AND s.type = 'call.checked' AND s.seq IS NOT NULL ORDER BY s.seq LIMIT 1);
END $$;
COMMENT ON FUNCTION ticket_finding(text) IS 'What an operator found out about a call that had ended in doubt; null if there is nothing.';

-- This is Ticket.InDoubt of a final ticket in SQL. audit verify compares the two.
CREATE OR REPLACE FUNCTION ended_in_doubt(state text, send_state text, method text, result jsonb, problem jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(send_state = 'unknown' OR state = 'failed' AND (
        (result->>'status')::integer >= 500 AND method NOT IN ('GET', 'HEAD', 'OPTIONS')
        OR starts_with(problem->>'detail', 'the call may have taken effect, so check the upstream before you repeat it; ')
        OR starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; ')), false)
$$;
COMMENT ON FUNCTION ended_in_doubt(text, text, text, jsonb, jsonb) IS 'Whether the call of a finished ticket may have taken effect although it did not succeed.';

-- This is mayRevealHidden of package audit in SQL, which explains it. audit verify compares the two.
CREATE OR REPLACE FUNCTION may_reveal_hidden(query text, redact jsonb) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT EXISTS (
        SELECT FROM jsonb_array_elements_text(redact) rule, unnest(string_to_array(query, '&')) pair,
            regexp_replace(rule, '^[a-z]*', '') path,
            lower(regexp_replace(path, '[^a-zA-Z0-9]', '', 'g') COLLATE "C") whole,
            lower(regexp_replace(coalesce(substring(path FROM '([^].[]*[a-zA-Z][^].[]*)[^a-zA-Z]*$'), ''), '[^a-zA-Z0-9]', '', 'g') COLLATE "C") field,
            LATERAL (SELECT pair ~ '[;{]|%7[bB]' AS nested) n,
            lower((CASE WHEN nested THEN pair ELSE split_part(pair, '=', 1) END) COLLATE "C") written,
            regexp_replace(regexp_replace(replace(written, '%2e', '.'), '%5[bd]|]', '[', 'g'), '%([289a-f][0-9a-f]|3[a-f]|40|5[ef]|7[b-e])', '', 'g') decoded,
            regexp_replace(decoded, '[^a-z0-9.[]', '', 'g') names
        WHERE rule !~ '^(headers?|preview)\.|^body[.*]*$' AND pair ~ '=' AND pair !~ '^[^=;]*=\[redacted\]$' AND (
            decoded ~ '[%\\]|[^ -~]' OR written ~ '%e2%84%aa|%c5%bf|%c4%b[01]'
            OR (nested OR field = '' OR rule ~ '[^ -~]') AND strpos(translate(names, '.[', ''), field) > 0
            OR ARRAY[field, whole] && (regexp_split_to_array(names, '[.[]') || string_to_array(replace(names, '.', ''), '['))))
$$;
COMMENT ON FUNCTION may_reveal_hidden(text, jsonb) IS 'Whether a recorded query may have a value that these redactions hide. Releases before 0.5.0 recorded such values.';

REVOKE EXECUTE ON FUNCTION ticket_finding(text), ended_in_doubt(text, text, text, jsonb, jsonb), may_reveal_hidden(text, jsonb) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ticket_finding(text) TO countersign_app;
GRANT EXECUTE ON FUNCTION ended_in_doubt(text, text, text, jsonb, jsonb), may_reveal_hidden(text, jsonb) TO countersign_app, countersign_auditor;
GRANT SELECT (query) ON calls TO countersign_views;

CREATE OR REPLACE VIEW audit.calls WITH (security_barrier) AS
SELECT t.id AS ticket, t.caller, c.upstream, c.method, c.path,
    CASE WHEN c.query = '' OR NOT public.may_reveal_hidden(c.query, p.plan->'redact') THEN c.query END AS query,
    p.plan->>'rule' AS rule, t.state,
    CASE WHEN t.finished_at IS NOT NULL OR p.send_state <> 'not_sent' THEN p.send_state END AS send_state,
    CASE WHEN t.finished_at IS NOT NULL THEN public.ended_in_doubt(t.state, p.send_state, c.method, t.result, t.problem) END AS may_have_been_made,
    coalesce((SELECT t.state FROM public.audit_events e WHERE e.ticket_id = t.id AND e.type = 'ticket.resolved' LIMIT 1),
        (SELECT s.data->>'outcome' FROM public.service_events s WHERE s.stream = ('ticket/' || t.id) COLLATE "default" AND s.type = 'call.checked'
            AND s.seq IS NOT NULL ORDER BY s.seq LIMIT 1)) AS finding,
    CASE WHEN t.finished_at IS NOT NULL THEN coalesce(nullif(CASE
        WHEN t.state = 'denied' THEN (SELECT d.comment FROM public.decisions d
            WHERE d.ticket_id = t.id AND d.verdict = 'deny' AND d.stage = t.stage AND d.comment <> '' ORDER BY d.seq DESC LIMIT 1)
        ELSE coalesce(
            (SELECT coalesce(e.data->>'reason', '') FROM public.audit_events e WHERE e.ticket_id = t.id AND e.actor_kind IN ('person', 'caller')
                AND (e.type IN ('ticket.cancelled', 'ticket.resolved') OR e.type = 'ticket.cancel_requested' AND t.problem->>'code' = 'cancelled')
                ORDER BY e.seq DESC LIMIT 1),
            CASE WHEN p.plan ? 'run' AND t.grant_state->'ended' ? 'by' THEN t.grant_state->'ended'->>'reason' END)
        END, ''), t.problem->>'detail') END AS reason,
    ARRAY(SELECT jsonb_array_elements_text(c.plan->'excluded')) AS requesters,
    ARRAY(SELECT a.person FROM (
            SELECT g.approval->>'person', g.position FROM jsonb_array_elements(t.grant_state->'approvals') WITH ORDINALITY g (approval, position)
            WHERE p.covered
            UNION ALL
            SELECT d.person, d.position FROM (SELECT x.person, x.verdict, row_number() OVER (ORDER BY x.seq) AS position
                FROM public.decisions x WHERE x.ticket_id = t.id) d
            WHERE NOT p.covered AND d.verdict <> 'deny' AND t.lapses->>d.position::text IS NULL
        ) a (person, position) GROUP BY a.person ORDER BY min(a.position)) AS approvers,
    c.plan->'report' AS report, t.created_at, t.approved_at,
    CASE WHEN p.send_state <> 'not_sent' THEN t.execution_started_at END AS sent_at, t.finished_at,
    nullif(card.data->'card'->>'channel', '') AS slack_channel, nullif(card.data->'card'->>'ts', '') AS slack_message,
    EXISTS (SELECT FROM (SELECT x.person, x.verdict, row_number() OVER (ORDER BY x.seq) AS position
            FROM public.decisions x WHERE x.ticket_id = t.id) d
        WHERE d.verdict = 'break_glass' AND c.plan->'excluded' ? d.person AND t.lapses->>d.position::text IS NULL) AS own_break_glass
FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id
CROSS JOIN LATERAL (SELECT coalesce(t.amended_plan, c.plan) AS plan, public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) AS send_state,
    coalesce(t.grant_state->>'id' <> t.id AND NOT coalesce(t.amended_plan, c.plan) ? 'reopened', false) AS covered) p
LEFT JOIN LATERAL (SELECT e.data FROM public.audit_events e WHERE e.ticket_id = t.id AND e.type = 'ticket.notified' ORDER BY e.seq LIMIT 1) card ON true;
COMMENT ON VIEW audit.calls IS 'One row per ticket: its call, who asked, who approved, and what became of it.';
COMMENT ON COLUMN audit.calls.ticket IS 'The ticket''s id. Ids sort by time: see audit.first_ticket.';
COMMENT ON COLUMN audit.calls.caller IS 'The program that submitted the call.';
COMMENT ON COLUMN audit.calls.upstream IS 'The API that the call is for.';
COMMENT ON COLUMN audit.calls.method IS 'The HTTP method, or RUN for the command of a run.';
COMMENT ON COLUMN audit.calls.path IS 'The path, without the query.';
COMMENT ON COLUMN audit.calls.query IS 'The query, with [redacted] for each hidden value; empty if there is none. Null if a parameter has the name of a redacted field, or may have in another spelling, because an old release may have recorded its value.';
COMMENT ON COLUMN audit.calls.rule IS 'The rule that matched the call.';
COMMENT ON COLUMN audit.calls.state IS 'The ticket''s state now.';
COMMENT ON COLUMN audit.calls.send_state IS 'not_sent, sent or unknown, as in the API; null while the call waits for its first attempt.';
COMMENT ON COLUMN audit.calls.may_have_been_made IS 'Whether the call may have taken effect although it did not succeed; null until the ticket has ended.';
COMMENT ON COLUMN audit.calls.finding IS 'succeeded or failed, as an operator recorded it with resolve; otherwise null.';
COMMENT ON COLUMN audit.calls.reason IS 'Why the ticket ended, in the words of the person or caller who ended it, or else in Countersign''s; null if there is no reason.';
COMMENT ON COLUMN audit.calls.requesters IS 'The stored names of the people who counted as its requesters at the submit: the caller''s owners, and the person it acted for. See audit.person.';
COMMENT ON COLUMN audit.calls.approvers IS 'The stored names of the people whose approval has not lapsed, also under a standing approval or a run. See audit.person.';
COMMENT ON COLUMN audit.calls.report IS 'The values of the rule''s report, with numbers as decimal strings; null if the rule has none.';
COMMENT ON COLUMN audit.calls.created_at IS 'When the call was submitted.';
COMMENT ON COLUMN audit.calls.approved_at IS 'When the last required approval was given; null if the call is not approved.';
COMMENT ON COLUMN audit.calls.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record. send_state says which.';
COMMENT ON COLUMN audit.calls.finished_at IS 'When the ticket ended; null if it has not.';
COMMENT ON COLUMN audit.calls.slack_channel IS 'The ID of the Slack conversation with its first card; null if it had none.';
COMMENT ON COLUMN audit.calls.slack_message IS 'The ts of that card.';
COMMENT ON COLUMN audit.calls.own_break_glass IS 'Whether one of its requesters broke the glass on it, and that has not lapsed.';

-- It reads the events behind audit.people by their index. The view would read every name for each call.
CREATE OR REPLACE FUNCTION audit.person(stored text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT coalesce(s.data->>'listed_as', (s.data->>'name') || ' (' || stored || ')') FROM public.service_events s
        WHERE s.stream = ('name/' || stored) COLLATE "default" AND s.type = 'person.named' AND s.seq IS NOT NULL ORDER BY s.seq DESC LIMIT 1), stored)
$$;
COMMENT ON FUNCTION audit.person(text) IS 'The one name of the person with a stored name: their name under people, or else their name in Slack with the stored name after it.';

GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.calls OWNER TO countersign_views;
ALTER FUNCTION audit.person(text) OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
REVOKE EXECUTE ON FUNCTION audit.person(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION audit.person(text) TO countersign_auditor, countersign_app;
GRANT SELECT ON audit.calls TO countersign_auditor, countersign_app;

COMMENT ON VIEW audit.config_history IS 'One row for each time that a process loaded another version than the last one. It does not show stopped processes or restores; countersign policy history does.';
COMMENT ON COLUMN call_order.lane IS 'The queue of the calls with the same upstream, path and query, in any spelling; null unless the method is PUT, PATCH or DELETE.';
COMMENT ON VIEW audit.people IS 'One row per Slack account that other views can name as slack:U0123ABCD. They name a listed person differently, so use audit.person and no join.';
COMMENT ON COLUMN audit.people.person IS 'The stored name that the account has while its person is not listed.';
COMMENT ON COLUMN audit.approver_load.open IS 'The open tickets whose plan lists them, and on which they have not decided. It leaves out those that ask them through a Slack user group or a schedule, because events lack the members.';
COMMENT ON COLUMN audit.tickets.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record. audit.calls.send_state says which.';
COMMENT ON VIEW audit.approvals IS 'One row per approval of a call that has a recorded attempt which may have left, also under a grant or a run. A call that a rule allowed has one row without a person. audit.calls also has the calls whose attempt a restore may have lost.';
COMMIT;
