BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM calls WHERE plan ? 'response_report') THEN
        RAISE EXCEPTION 'the database has reports that read a response, which an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;

REVOKE SELECT (reported) ON tickets FROM countersign_views;
ALTER TABLE tickets DROP COLUMN IF EXISTS reported;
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
COMMIT;
