DO $$
BEGIN
    IF EXISTS (SELECT FROM calls WHERE plan ? 'preview') THEN
        RAISE EXCEPTION 'there are previews on record that only this schema can hold' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;
ALTER TABLE tickets DROP COLUMN preview, DROP COLUMN preview_hmac;
ALTER TABLE audit_events DROP CONSTRAINT IF EXISTS audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded',
    'ticket.grant_used', 'ticket.grant_ended'));
