DO $$ BEGIN
    IF EXISTS (SELECT FROM audit_events WHERE type IN ('ticket.delegated', 'ticket.approval_lapsed', 'ticket.approval_restored')) THEN
        RAISE EXCEPTION 'the database has lapsed approvals or new delegates, which an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;
DROP VIEW IF EXISTS audit.approvals;

CREATE OR REPLACE VIEW audit.decisions WITH (security_barrier) AS
SELECT d.ticket_id AS ticket, d.person, d.verdict, nullif(d.comment, '') AS comment, d.at, d.at - asked.at AS after,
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
COMMENT ON COLUMN audit.decisions.verdict IS 'approve, deny, or break_glass for a bypass of all approvers.';

CREATE OR REPLACE VIEW audit.approver_load WITH (security_barrier) AS
WITH open AS (
    SELECT m.person, count(*) AS open FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id,
        LATERAL (SELECT DISTINCT jsonb_array_elements_text(r.value) AS person FROM jsonb_each(
            CASE jsonb_typeof(coalesce(t.amended_plan, c.plan)->'roster') WHEN 'object' THEN coalesce(t.amended_plan, c.plan)->'roster' ELSE '{}' END) r) m
    WHERE t.finished_at IS NULL AND t.state IN ('pending', 'needs_info')
        AND NOT EXISTS (SELECT FROM public.decisions d WHERE d.ticket_id = t.id AND d.person = m.person)
    GROUP BY m.person
), decided AS (
    SELECT d.person, count(*) AS decisions, count(*) FILTER (WHERE d.verdict = 'approve') AS approvals,
        count(*) FILTER (WHERE d.verdict = 'deny') AS denials, count(*) FILTER (WHERE d.verdict = 'break_glass') AS glass_broken,
        percentile_cont(0.5) WITHIN GROUP (ORDER BY d.after) AS median, min(d.after) AS fastest, max(d.at) AS last_at
    FROM audit.decisions d WHERE d.at > now() - interval '30 days' GROUP BY d.person
)
SELECT coalesce(d.person, o.person) AS person, coalesce(o.open, 0) AS open, coalesce(d.decisions, 0) AS decisions, coalesce(d.approvals, 0) AS approvals,
    coalesce(d.denials, 0) AS denials, coalesce(d.glass_broken, 0) AS glass_broken, d.median, d.fastest, d.last_at
FROM decided d FULL JOIN open o ON o.person = d.person;

REVOKE SELECT (lapses) ON tickets FROM countersign_views;
ALTER TABLE tickets DROP COLUMN IF EXISTS lapses;
ALTER TABLE audit_events DROP CONSTRAINT IF EXISTS audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded',
    'ticket.grant_used', 'ticket.grant_ended', 'ticket.previewed'));
