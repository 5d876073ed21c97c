-- A standing approval does not cover a call that a person has stopped. This index finds a caller's recent cancels.
CREATE INDEX IF NOT EXISTS tickets_cancelled ON tickets (caller, finished_at) WHERE state = 'cancelled' OR cancel_requested_at IS NOT NULL;
