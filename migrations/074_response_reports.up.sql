-- Stores the values that a report reads from the response.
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
    'ticket.delegated', 'ticket.approval_lapsed', 'ticket.approval_restored', 'ticket.checked', 'ticket.reported')) NOT VALID;

ALTER TABLE tickets ADD COLUMN IF NOT EXISTS reported jsonb;
COMMENT ON COLUMN tickets.reported IS 'The values for the plan''s response_report, from the last response and from findings; null if there are none.';
GRANT SELECT (reported) ON tickets TO countersign_views;

COMMIT;
