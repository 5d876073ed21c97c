-- Adds approved_through and metadata to audit.records. The rest of the view is as in migration 75, which explains its form.
BEGIN;

CREATE OR REPLACE VIEW audit.records WITH (security_barrier) AS
SELECT t.id AS ticket, t.caller, t.upstream, t.method, t.path COLLATE "C" AS path, k.query, t.plan->>'rule' AS rule, nullif(t.justification, '') AS justification,
    ARRAY(SELECT audit.person(unnest(k.requesters))) AS requesters,
    ARRAY(SELECT audit.person(unnest(k.approvers))) AS approvers,
    e.took_effect,
    CASE WHEN t.plan ? 'response_report' THEN coalesce(t.plan->'report', '{}') || (
            SELECT jsonb_object_agg(name, CASE WHEN t.finished_at IS NOT NULL THEN t.reported->name END) FROM jsonb_object_keys(t.plan->'response_report') name)
        ELSE t.plan->'report' END AS report,
    t.created_at, k.approved_at, k.sent_at, t.finished_at, t.reversed_at,
    e.finding, e.finding_reason, audit.person(e.found_by) AS found_by, e.found_at,
    t.state, k.send_state, CASE WHEN e.finding IS NULL THEN k.reason END AS reason, k.own_break_glass, k.slack_channel, k.slack_message,
    ARRAY(SELECT (SELECT nullif(regexp_replace(d.ref, '^.*/', ''), '') FROM (
                SELECT x.person, x.via, x.ref, x.seq FROM public.decisions x WHERE x.ticket_id = t.id AND x.verdict <> 'deny'
                UNION ALL
                SELECT g.approval->>'person', g.approval->>'via', g.approval->>'ref', -g.position
                FROM jsonb_array_elements(t.grant_state->'approvals') WITH ORDINALITY g (approval, position) WHERE t.grant_state->>'id' <> t.id
            ) d WHERE d.person = a.person AND d.via = 'slack' ORDER BY d.seq DESC LIMIT 1)
        FROM unnest(k.approvers) a (person)) AS approver_slack_ids,
    k.requesters AS stored_requesters, k.approvers AS stored_approvers, e.found_by AS stored_found_by,
    (SELECT nullif(concat_ws(', ', CASE WHEN t.covered THEN CASE WHEN t.grant_state ? 'run' THEN 'run' ELSE 'standing approval' END END,
            CASE WHEN bool_or(t.plan->'excluded' ? a.person) THEN 'break glass on their own call' WHEN count(*) > 0 THEN 'break glass' END), '')
        FROM (
            SELECT d.person, d.verdict FROM (SELECT x.person, x.verdict, row_number() OVER (ORDER BY x.seq) AS position FROM public.decisions x WHERE x.ticket_id = t.id) d
            WHERE NOT t.covered AND t.lapses->>d.position::text IS NULL
            UNION ALL
            SELECT g.approval->>'person', g.approval->>'verdict' FROM jsonb_array_elements(t.grant_state->'approvals') g (approval) WHERE t.covered
        ) a WHERE a.verdict = 'break_glass') AS approved_through,
    t.metadata
FROM (
    SELECT x.id, x.caller, x.state, x.created_at, x.finished_at, x.reported, x.grant_state, c.upstream, c.method, c.path, c.justification, c.plan,
        c.metadata, x.lapses, (x.grant_state->>'id' <> x.id AND NOT coalesce(x.amended_plan, c.plan) ? 'reopened') IS true AS covered,
        NULL::timestamptz AS reversed_at
    FROM public.tickets x JOIN public.calls c ON c.ticket_id = x.id WHERE x.id NOT IN (SELECT r.ticket FROM public.reversals r)
    UNION ALL
    SELECT x.id, x.caller, x.state, x.created_at, x.finished_at, x.reported, x.grant_state, c.upstream, c.method, c.path, c.justification, c.plan,
        c.metadata, x.lapses, (x.grant_state->>'id' <> x.id AND NOT coalesce(x.amended_plan, c.plan) ? 'reopened') IS true AS covered, r.at
    FROM public.reversals r JOIN public.tickets x ON x.id = r.ticket JOIN public.calls c ON c.ticket_id = x.id
) t
LEFT JOIN LATERAL (SELECT DISTINCT ON (ticket) * FROM audit.effects WHERE ticket = t.id) e ON e.ticket = t.id
LEFT JOIN LATERAL (SELECT DISTINCT ON (ticket) * FROM audit.calls WHERE ticket = t.id) k ON k.ticket = t.id;
COMMENT ON COLUMN audit.records.approved_through IS 'standing approval, run, break glass, or break glass on their own call, as in the spreadsheet; otherwise null.';
COMMENT ON COLUMN audit.records.metadata IS 'The caller''s own keys and values.';

COMMIT;
