BEGIN;
DROP VIEW IF EXISTS audit.records;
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
    k.requesters AS stored_requesters, k.approvers AS stored_approvers, e.found_by AS stored_found_by
FROM (
    SELECT x.id, x.caller, x.state, x.created_at, x.finished_at, x.reported, x.grant_state, c.upstream, c.method, c.path, c.justification, c.plan,
        NULL::timestamptz AS reversed_at
    FROM public.tickets x JOIN public.calls c ON c.ticket_id = x.id WHERE x.id NOT IN (SELECT r.ticket FROM public.reversals r)
    UNION ALL
    SELECT x.id, x.caller, x.state, x.created_at, x.finished_at, x.reported, x.grant_state, c.upstream, c.method, c.path, c.justification, c.plan, r.at
    FROM public.reversals r JOIN public.tickets x ON x.id = r.ticket JOIN public.calls c ON c.ticket_id = x.id
) t
LEFT JOIN LATERAL (SELECT DISTINCT ON (ticket) * FROM audit.effects WHERE ticket = t.id) e ON e.ticket = t.id
LEFT JOIN LATERAL (SELECT DISTINCT ON (ticket) * FROM audit.calls WHERE ticket = t.id) k ON k.ticket = t.id;
COMMENT ON VIEW audit.records IS 'One row per ticket: its call, who asked, who approved, and what is known of its effect today.';
COMMENT ON COLUMN audit.records.ticket IS 'The ticket''s id.';
COMMENT ON COLUMN audit.records.caller IS 'The program that submitted the call.';
COMMENT ON COLUMN audit.records.upstream IS 'The API that the call is for.';
COMMENT ON COLUMN audit.records.method IS 'The HTTP method, or RUN for the command of a run.';
COMMENT ON COLUMN audit.records.path IS 'The path, without the query. A comparison with = uses an index.';
COMMENT ON COLUMN audit.records.query IS 'The query, as in audit.calls.';
COMMENT ON COLUMN audit.records.rule IS 'The rule that matched the call.';
COMMENT ON COLUMN audit.records.justification IS 'Why the caller asked; null if it gave no reason.';
COMMENT ON COLUMN audit.records.requesters IS 'The names of the caller''s owners, and of the person it acted for. They come from audit.person, and are not verified.';
COMMENT ON COLUMN audit.records.approvers IS 'The names of the people whose approval counts; empty if a rule allowed the call. They come from audit.person, and are not verified.';
COMMENT ON COLUMN audit.records.took_effect IS 'yes, no or unknown, as in the API; null until the ticket has ended.';
COMMENT ON COLUMN audit.records.report IS 'Every value of the rule''s report, with numbers as decimal strings; null if the rule has none.';
COMMENT ON COLUMN audit.records.created_at IS 'When the call was submitted.';
COMMENT ON COLUMN audit.records.approved_at IS 'When the last required approval was given; null if the call is not approved.';
COMMENT ON COLUMN audit.records.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record.';
COMMENT ON COLUMN audit.records.finished_at IS 'When the ticket ended; null if it has not. It never changes, and a range of it uses an index.';
COMMENT ON COLUMN audit.records.reversed_at IS 'When a finding changed took_effect from yes to no; null unless that finding is the newest. A range of it uses an index.';
COMMENT ON COLUMN audit.records.finding IS 'succeeded or failed, by the newest finding or by the resolution of an unknown outcome; otherwise null.';
COMMENT ON COLUMN audit.records.finding_reason IS 'How the operator knows, or what the late response was.';
COMMENT ON COLUMN audit.records.found_by IS 'The operator''s name, or Countersign for a late response. It comes from audit.person, and is not verified.';
COMMENT ON COLUMN audit.records.found_at IS 'When the finding was recorded.';
COMMENT ON COLUMN audit.records.state IS 'The ticket''s state. A finding does not change it, so use took_effect for totals.';
COMMENT ON COLUMN audit.records.send_state IS 'not_sent, sent or unknown, as in the API; null while the call waits for its first attempt.';
COMMENT ON COLUMN audit.records.reason IS 'Why the ticket ended; null if there is no reason, or if it has a finding.';
COMMENT ON COLUMN audit.records.own_break_glass IS 'Whether one of its requesters broke the glass on it, and that has not lapsed.';
COMMENT ON COLUMN audit.records.slack_channel IS 'The ID of the Slack conversation with its first card; null if it had none.';
COMMENT ON COLUMN audit.records.slack_message IS 'The ts of that card.';
COMMENT ON COLUMN audit.records.approver_slack_ids IS 'The member ID with which each approver decided, in the order of approvers; null for one who did not decide in Slack.';
COMMENT ON COLUMN audit.records.stored_requesters IS 'The requesters under the names that the events have signed.';
COMMENT ON COLUMN audit.records.stored_approvers IS 'The approvers under the names that the events have signed.';
COMMENT ON COLUMN audit.records.stored_found_by IS 'The operator under the name that the event has signed.';

GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.records OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
GRANT SELECT ON audit.records TO countersign_auditor, countersign_app;
COMMIT;
