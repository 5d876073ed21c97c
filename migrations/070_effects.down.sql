BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM audit_events WHERE type = 'ticket.checked') THEN
        RAISE EXCEPTION 'the database has callbacks about findings, which an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;

DROP VIEW IF EXISTS audit.effects, findings;
DROP FUNCTION IF EXISTS newest_finding(text);
DROP INDEX IF EXISTS service_events_all_findings;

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
COMMIT;
