-- Lets a call have several findings, and gives auditors one view of whether each call took effect.
BEGIN;
LOCK TABLE tickets, audit_events IN ACCESS EXCLUSIVE MODE;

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
    'ticket.delegated', 'ticket.approval_lapsed', 'ticket.approval_restored', 'ticket.checked')) NOT VALID;

CREATE INDEX IF NOT EXISTS service_events_all_findings ON service_events (stream, seq) WHERE type IN ('call.checked', 'call.corrected');

-- Its owner reads all service events. A login that is limited to some callers thus gets their findings in audit.effects.
CREATE OR REPLACE VIEW findings AS
SELECT s.stream, s.seq, s.data->>'outcome' AS outcome, s.data->>'reason' AS reason, s.at, s.actor_kind, s.actor_name, s.actor_via, s.actor_ref
FROM public.service_events s WHERE s.type IN ('call.checked', 'call.corrected') AND s.seq IS NOT NULL;
ALTER VIEW findings OWNER TO countersign_owner;
COMMENT ON VIEW findings IS 'The service events that say what became of a call. The stream is ticket/ and the ticket''s id.';
GRANT SELECT ON findings TO countersign_app, countersign_views;

-- ticket_finding stays as it is, because 0.9.0 would take a correction for a late response.
CREATE OR REPLACE FUNCTION newest_finding(ticket text) RETURNS jsonb LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
    RETURN (SELECT jsonb_build_object('outcome', f.outcome, 'reason', f.reason, 'at', f.at, 'earlier', count(*) OVER () - 1,
            'has_callback', f.outcome = (SELECT e.data->>'outcome' FROM public.audit_events e
                WHERE e.ticket_id = ticket AND e.type = 'ticket.checked' ORDER BY e.seq DESC LIMIT 1),
            'by', jsonb_build_object('kind', f.actor_kind, 'name', f.actor_name, 'via', f.actor_via, 'ref', f.actor_ref))
        FROM public.findings f WHERE f.stream = ('ticket/' || ticket) COLLATE "default" ORDER BY f.seq DESC LIMIT 1);
END $$;
COMMENT ON FUNCTION newest_finding(text) IS 'The newest finding on a ticket, with the number of earlier ones; null if there is none.';
REVOKE EXECUTE ON FUNCTION newest_finding(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION newest_finding(text) TO countersign_app;

-- This is account.EffectOf of a finished ticket in SQL. audit verify compares the two.
CREATE OR REPLACE VIEW audit.effects WITH (security_barrier) AS
SELECT t.id AS ticket,
    CASE WHEN t.finished_at IS NULL THEN NULL
        WHEN f.outcome = 'failed' THEN 'no'
        WHEN f.outcome = 'succeeded' OR t.state = 'succeeded' THEN 'yes'
        WHEN t.problem->>'code' = 'resolved_as_failed' THEN 'no'
        WHEN t.state = 'outcome_unknown' OR public.ended_in_doubt(t.state, p.send_state, c.method, t.result, t.problem) THEN 'unknown'
        WHEN c.plan ? 'run' AND p.send_state = 'sent' THEN 'yes'
        ELSE 'no' END AS took_effect,
    f.outcome AS finding, f.reason AS finding_reason, f.actor_name AS found_by, f.at AS found_at
FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id
CROSS JOIN LATERAL (SELECT public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) AS send_state) p
LEFT JOIN LATERAL (
    SELECT s.seq, s.outcome, s.reason, s.actor_name, s.at FROM public.findings s WHERE s.stream = ('ticket/' || t.id) COLLATE "default"
    UNION ALL
    SELECT 0, t.state, e.data->>'reason', e.actor_name, e.at FROM public.audit_events e
    WHERE t.result IS NULL AND t.state IN ('succeeded', 'failed') AND e.ticket_id = t.id AND e.type = 'ticket.resolved' AND e.actor_kind = 'person'
    ORDER BY 1 DESC LIMIT 1) f ON true;
COMMENT ON VIEW audit.effects IS 'One row per ticket: whether its call took effect, and its newest finding.';
COMMENT ON COLUMN audit.effects.ticket IS 'The ticket''s id.';
COMMENT ON COLUMN audit.effects.took_effect IS 'yes, no or unknown, as in the API; null until the ticket has ended.';
COMMENT ON COLUMN audit.effects.finding IS 'succeeded or failed, by the newest finding or by the resolution of an unknown outcome; otherwise null.';
COMMENT ON COLUMN audit.effects.finding_reason IS 'How the operator knows, or what the late response was.';
COMMENT ON COLUMN audit.effects.found_by IS 'The operator''s stored name, or Countersign for a late response.';
COMMENT ON COLUMN audit.effects.found_at IS 'When the finding was recorded.';

GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.effects OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
GRANT SELECT ON audit.effects TO countersign_auditor, countersign_app;
COMMIT;
