-- Standing approvals: a quorum can approve similar calls in advance.
BEGIN;
LOCK TABLE tickets, decisions, audit_events IN ACCESS EXCLUSIVE MODE;

ALTER TABLE tickets ADD COLUMN IF NOT EXISTS grant_state jsonb;
COMMENT ON COLUMN tickets.grant_state IS 'The standing approval that was approved on this ticket, or a copy of the one that it used. Null if there is none.';
ALTER TABLE decisions ADD COLUMN IF NOT EXISTS grant_terms jsonb;
COMMENT ON COLUMN decisions.grant_terms IS 'The duration and the number of similar calls that this approval also covers. Null if it covers only this call.';

ALTER TABLE audit_events DROP CONSTRAINT IF EXISTS audit_events_type_check;
ALTER TABLE audit_events ADD CONSTRAINT audit_events_type_check CHECK (type IN (
    'ticket.created', 'ticket.notified', 'ticket.viewed', 'ticket.decided', 'ticket.glass_broken', 'ticket.stage_completed',
    'ticket.approved', 'ticket.denied', 'ticket.question_asked', 'ticket.answered', 'ticket.reminded',
    'ticket.escalated', 'ticket.stalled', 'ticket.unstalled', 'ticket.expired', 'ticket.cancelled',
    'ticket.cancel_requested', 'ticket.claimed', 'ticket.claim_released', 'ticket.released', 'ticket.reopened',
    'ticket.tightened', 'ticket.executing', 'ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown',
    'ticket.resolved', 'ticket.refused', 'ticket.callback_delivered', 'ticket.callback_failed',
    'ticket.callback_exhausted', 'ticket.redelivery_requested', 'ticket.shredded',
    'ticket.grant_used', 'ticket.grant_ended')) NOT VALID;
COMMIT;

-- The scan of the events does not block writes.
BEGIN;
ALTER TABLE audit_events VALIDATE CONSTRAINT audit_events_type_check;
COMMIT;

CREATE INDEX IF NOT EXISTS tickets_grants_idx ON tickets (caller) WHERE grant_state->>'id' = id AND grant_state->'ended' IS NULL;
