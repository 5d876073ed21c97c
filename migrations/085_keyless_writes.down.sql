BEGIN;

CREATE TABLE IF NOT EXISTS request_waits (
    ticket_id  text COLLATE "C" PRIMARY KEY REFERENCES tickets ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
    tied_until timestamptz,
    client_left boolean NOT NULL DEFAULT false,
    overtaken boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE request_waits IS 'Writes through the proxy or a tool that passed without a card, and are either tied to their request or delayed.';
COMMENT ON COLUMN request_waits.tied_until IS 'The lease of the only request that may send the call. After that time, the call is withdrawn. Null if the call is delayed: any worker may send it, and a repeat joins it.';
COMMENT ON COLUMN request_waits.client_left IS 'The call is delayed only because its client left while it waited.';
COMMENT ON COLUMN request_waits.overtaken IS 'An identical request opened its own ticket while this call was tied. That may be a retry, so the call is withdrawn if its client has left.';

ALTER TABLE request_waits OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE, DELETE ON request_waits TO countersign_app;

INSERT INTO request_waits (ticket_id, client_left, overtaken) SELECT ticket_id, true, true FROM abandoned_calls ON CONFLICT DO NOTHING;
DROP TABLE abandoned_calls;
REVOKE UPDATE (withdrawn) ON budget_uses FROM countersign_app;
ALTER TABLE budget_uses DROP COLUMN withdrawn;

COMMIT;
