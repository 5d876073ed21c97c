DO $$
BEGIN
    IF EXISTS (SELECT FROM decisions WHERE grant_terms IS NOT NULL) OR EXISTS (SELECT FROM tickets WHERE grant_state IS NOT NULL) THEN
        RAISE EXCEPTION 'there are standing approvals on record that only this schema can hold' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;
DROP INDEX tickets_grants_idx;
ALTER TABLE tickets DROP COLUMN grant_state;
ALTER TABLE decisions DROP COLUMN grant_terms;
ALTER TABLE audit_events DROP CONSTRAINT audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded'));
