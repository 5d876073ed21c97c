-- Previews: what a call is about to change.
BEGIN;
LOCK TABLE tickets, audit_events IN ACCESS EXCLUSIVE MODE;

ALTER TABLE tickets ADD COLUMN IF NOT EXISTS preview bytea, ADD COLUMN IF NOT EXISTS preview_hmac text;
COMMENT ON COLUMN tickets.preview IS 'The object of the call before the change, redacted. Encrypted with the ticket''s key. Null if there is no preview.';
COMMENT ON COLUMN tickets.preview_hmac IS 'The keyed digest of the preview, as in the signed event.';

ALTER TABLE audit_events DROP CONSTRAINT IF EXISTS audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded',
    'ticket.grant_used', 'ticket.grant_ended', 'ticket.previewed')) NOT VALID;
COMMIT;

-- The scan of the events does not block writes.
BEGIN;
ALTER TABLE audit_events VALIDATE CONSTRAINT audit_events_type_check;
COMMIT;
