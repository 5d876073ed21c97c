-- Records which approvals counted, and who became a delegate while a ticket waited.
BEGIN;
LOCK TABLE tickets, audit_events IN ACCESS EXCLUSIVE MODE;

ALTER TABLE tickets ADD COLUMN IF NOT EXISTS lapses jsonb;
COMMENT ON COLUMN tickets.lapses IS 'When each approval stopped counting, by its position among the ticket''s decisions, from 1. Null if none ever did.';
GRANT SELECT (lapses) ON tickets TO countersign_views;

ALTER TABLE audit_events DROP CONSTRAINT IF EXISTS audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded',
    'ticket.grant_used', 'ticket.grant_ended', 'ticket.previewed',
    'ticket.delegated', 'ticket.approval_lapsed', 'ticket.approval_restored')) NOT VALID;

-- The mark is a verdict and not a new column, because a released verifier reports an unknown column as tampering.
CREATE OR REPLACE VIEW audit.decisions WITH (security_barrier) AS
SELECT d.ticket_id AS ticket, d.person,
    CASE WHEN d.verdict <> 'approve' OR t.lapses IS NULL THEN d.verdict
        WHEN t.lapses ? (SELECT count(*)::text FROM public.decisions x WHERE x.ticket_id = d.ticket_id AND x.seq <= d.seq) THEN 'lapsed'
        ELSE d.verdict END AS verdict,
    nullif(d.comment, '') AS comment, d.at, d.at - asked.at AS after,
    CASE WHEN d.verdict <> 'break_glass' THEN d.stage + 1 END AS stage,
    CASE WHEN d.verdict <> 'break_glass' THEN coalesce(t.amended_plan, c.plan)->'stages'->d.stage->>'name' END AS stage_name,
    nullif(d.in_place_of, '') AS in_place_of, d.groups, d.via,
    t.caller, c.upstream, c.method, c.path, coalesce(t.amended_plan, c.plan)->>'rule' AS rule, t.state,
    d.digest, nullif(d.rendered, '') AS shown,
    CASE WHEN d.via = 'slack' THEN nullif(substring(d.ref FROM '^(.*)/'), '') END AS slack_team,
    CASE WHEN d.via = 'slack' THEN nullif(regexp_replace(d.ref, '^.*/', ''), '') END AS slack_user,
    nullif(d.channel, '') AS slack_channel, nullif(d.message_ts, '') AS slack_message
FROM public.decisions d JOIN public.tickets t ON t.id = d.ticket_id JOIN public.calls c ON c.ticket_id = d.ticket_id
LEFT JOIN LATERAL (
    SELECT e.at FROM public.audit_events e WHERE e.ticket_id = d.ticket_id AND e.seq < d.seq
        AND e.type IN ('ticket.created', 'ticket.stage_completed', 'ticket.reopened', 'ticket.tightened')
    ORDER BY e.seq DESC LIMIT 1
) asked ON true;
COMMENT ON COLUMN audit.decisions.verdict IS 'approve, deny, break_glass for a bypass of all approvers, or lapsed for an approve that no longer counts.';

CREATE OR REPLACE VIEW audit.approver_load WITH (security_barrier) AS
WITH open AS (
    SELECT m.person, count(*) AS open FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id,
        LATERAL (SELECT DISTINCT jsonb_array_elements_text(r.value) AS person FROM jsonb_each(
            CASE jsonb_typeof(coalesce(t.amended_plan, c.plan)->'roster') WHEN 'object' THEN coalesce(t.amended_plan, c.plan)->'roster' ELSE '{}' END) r) m
    WHERE t.finished_at IS NULL AND t.state IN ('pending', 'needs_info')
        AND NOT EXISTS (SELECT FROM public.decisions d WHERE d.ticket_id = t.id AND d.person = m.person)
    GROUP BY m.person
), decided AS (
    SELECT d.person, count(*) AS decisions, count(*) FILTER (WHERE d.verdict IN ('approve', 'lapsed')) AS approvals,
        count(*) FILTER (WHERE d.verdict = 'deny') AS denials, count(*) FILTER (WHERE d.verdict = 'break_glass') AS glass_broken,
        percentile_cont(0.5) WITHIN GROUP (ORDER BY d.after) AS median, min(d.after) AS fastest, max(d.at) AS last_at
    FROM audit.decisions d WHERE d.at > now() - interval '30 days' GROUP BY d.person
)
SELECT coalesce(d.person, o.person) AS person, coalesce(o.open, 0) AS open, coalesce(d.decisions, 0) AS decisions, coalesce(d.approvals, 0) AS approvals,
    coalesce(d.denials, 0) AS denials, coalesce(d.glass_broken, 0) AS glass_broken, d.median, d.fastest, d.last_at
FROM decided d FULL JOIN open o ON o.person = d.person;

CREATE OR REPLACE VIEW audit.approvals WITH (security_barrier) AS
SELECT t.id AS ticket, t.execution_started_at AS sent_at, t.state, t.caller, c.upstream, c.method, c.path,
    coalesce(t.amended_plan, c.plan)->>'rule' AS rule,
    coalesce(a.basis, 'rule') AS basis, a.approved_on, a.person, nullif(a.in_place_of, '') AS in_place_of, a.stage, a.at, a.lapsed_at
FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id
LEFT JOIN LATERAL (
    SELECT CASE d.verdict WHEN 'approve' THEN 'approval' ELSE d.verdict END AS basis, t.id AS approved_on, d.person, d.in_place_of,
        CASE d.verdict WHEN 'approve' THEN d.stage + 1 END AS stage, d.at, (t.lapses->>d.position::text)::timestamptz AS lapsed_at
    FROM (SELECT x.person, x.in_place_of, x.verdict, x.stage, x.at, row_number() OVER (ORDER BY x.seq) AS position
        FROM public.decisions x WHERE x.ticket_id = t.id) d
    WHERE d.verdict <> 'deny'
    UNION ALL
    -- Only the last approval of a ticket matters: a call whose grant had ended was approved again.
    SELECT CASE WHEN g.covering ? 'run' THEN 'run' ELSE 'grant' END, g.covering->>'id', d->>'person', d->>'for',
        (d->>'stage')::integer + 1, (d->>'at')::timestamptz, NULL
    FROM (SELECT e.data->'grant' AS covering FROM public.audit_events e WHERE e.ticket_id = t.id AND e.type = 'ticket.approved'
        ORDER BY e.seq DESC LIMIT 1) g, jsonb_array_elements(g.covering->'approvals') d
    WHERE g.covering->>'id' <> t.id
) a ON true
WHERE t.execution_started_at IS NOT NULL;
COMMENT ON VIEW audit.approvals IS 'One row per approval of a call that was sent, also under a grant or a run. A call that a rule allowed has one row without a person.';
COMMENT ON COLUMN audit.approvals.ticket IS 'The ticket of the call.';
COMMENT ON COLUMN audit.approvals.sent_at IS 'When the call was sent, as in audit.tickets.';
COMMENT ON COLUMN audit.approvals.state IS 'The ticket''s state now.';
COMMENT ON COLUMN audit.approvals.caller IS 'The program that asked for the call.';
COMMENT ON COLUMN audit.approvals.upstream IS 'The API that was called.';
COMMENT ON COLUMN audit.approvals.method IS 'The HTTP method, or RUN for the command of a run.';
COMMENT ON COLUMN audit.approvals.path IS 'The path, without the query.';
COMMENT ON COLUMN audit.approvals.rule IS 'The rule that matched the call.';
COMMENT ON COLUMN audit.approvals.basis IS 'approval or break_glass for a decision on this ticket, grant or run for one that covered it, and rule if the call needed no approval.';
COMMENT ON COLUMN audit.approvals.approved_on IS 'The ticket on which the person decided. Under a grant or a run, that is another ticket. Null if the basis is rule.';
COMMENT ON COLUMN audit.approvals.person IS 'The approver; null if the basis is rule.';
COMMENT ON COLUMN audit.approvals.in_place_of IS 'The absent person for whom they decided; null if there is none.';
COMMENT ON COLUMN audit.approvals.stage IS 'The stage, from 1; null if the basis is break_glass or rule.';
COMMENT ON COLUMN audit.approvals.at IS 'When they decided.';
COMMENT ON COLUMN audit.approvals.lapsed_at IS 'When the approval stopped counting; null if it counted when the call was sent. audit.timeline has the reason.';
GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.approvals OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
GRANT SELECT ON audit.approvals TO countersign_auditor, countersign_app;
COMMIT;

-- The scan of the events does not block writes.
BEGIN;
ALTER TABLE audit_events VALIDATE CONSTRAINT audit_events_type_check;
COMMIT;
