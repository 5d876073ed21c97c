-- A write without a key and without a card no longer queues, so no call is tied to a request.
BEGIN;

CREATE TABLE IF NOT EXISTS abandoned_calls (
    ticket_id text COLLATE "C" PRIMARY KEY REFERENCES tickets (id) ON DELETE CASCADE
);
COMMENT ON TABLE abandoned_calls IS 'Unfinished calls that release 0.12.0 had tied to a request, or that a retry had overtaken. Only a worker can sign their cancellation, which it does before it sends any call.';
ALTER TABLE abandoned_calls OWNER TO countersign_owner;
GRANT SELECT, DELETE ON abandoned_calls TO countersign_app;

DO $$ BEGIN
    IF to_regclass('request_waits') IS NULL THEN
        RETURN;
    END IF;
    INSERT INTO abandoned_calls
        SELECT t.id FROM request_waits w JOIN tickets t ON t.id = w.ticket_id
        WHERE t.state IN ('approved', 'executing') AND (w.tied_until IS NOT NULL OR (w.client_left AND w.overtaken))
            AND NOT EXISTS (SELECT FROM decisions d WHERE d.ticket_id = t.id)
        ON CONFLICT DO NOTHING;
    UPDATE ticket_joins j SET told_waiting = true FROM request_waits w
        WHERE w.ticket_id = j.ticket_id AND w.tied_until IS NULL AND NOT (w.client_left AND w.overtaken) AND NOT j.told_waiting;
    DROP TABLE request_waits;
END $$;

COMMENT ON COLUMN ticket_joins.told_waiting IS 'Whether a request ended while the call was still waiting. Null in rows that an older release wrote.';

ALTER TABLE budget_uses ADD COLUMN IF NOT EXISTS withdrawn boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN budget_uses.withdrawn IS 'The call could not be sent while its request waited. Its amount stays in the running totals, but counts in no window.';
CREATE INDEX IF NOT EXISTS budget_uses_withdrawn ON budget_uses (caller, rule, counts, at) WHERE withdrawn;
GRANT UPDATE (withdrawn) ON budget_uses TO countersign_app;

COMMIT;
