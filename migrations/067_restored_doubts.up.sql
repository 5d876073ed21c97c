-- Finds the tickets that ended unsent after a restore, although their calls may have been sent before it.
BEGIN;

CREATE INDEX IF NOT EXISTS tickets_ended_restored ON tickets (finished_at) WHERE state IN ('denied', 'expired', 'cancelled')
    AND starts_with(problem->>'detail', 'the call may already have been sent, because the database was restored to an earlier state; ');

COMMIT;
