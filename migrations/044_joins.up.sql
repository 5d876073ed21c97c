CREATE TABLE IF NOT EXISTS ticket_joins (
    ticket_id   text COLLATE "C" NOT NULL REFERENCES tickets (id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
    bucket      bytea NOT NULL CHECK (octet_length(bucket) = 32),
    by_key      boolean NOT NULL,
    fingerprint bytea NOT NULL CHECK (octet_length(fingerprint) = 32),
    expires_at  timestamptz,
    PRIMARY KEY (ticket_id, bucket)
);
COMMENT ON TABLE ticket_joins IS 'Tickets that a repeated request joins. bucket is a hash of values that are stored unencrypted anyway. fingerprint is keyed with the ticket''s key, so shredding makes it useless.';
CREATE INDEX IF NOT EXISTS ticket_joins_bucket ON ticket_joins (bucket);
GRANT SELECT, INSERT, UPDATE, DELETE ON ticket_joins TO countersign_app;

CREATE TABLE IF NOT EXISTS held_requests (
    ticket_id  text COLLATE "C" NOT NULL,
    request_id text COLLATE "C" NOT NULL,
    expires_at timestamptz NOT NULL,
    PRIMARY KEY (ticket_id, request_id)
);
COMMENT ON TABLE held_requests IS 'Requests that wait for an approval, and whose process will send the call to stream its response. A row only delays the workers by a few seconds.';
GRANT SELECT, INSERT, DELETE ON held_requests TO countersign_app;
