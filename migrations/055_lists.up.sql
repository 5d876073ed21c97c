CREATE TABLE IF NOT EXISTS key_uses (
    key_id  bytea PRIMARY KEY CHECK (octet_length(key_id) = 16),
    used_at timestamptz NOT NULL
);
COMMENT ON TABLE key_uses IS 'When each API key of a caller was last accepted. Operators read it, and nothing depends on it.';
COMMENT ON COLUMN key_uses.key_id IS 'The first half of the SHA-256 of the key.';
GRANT SELECT, INSERT, UPDATE ON key_uses TO countersign_app;

-- Lists tickets by their final state. A ticket gets its entry when it ends, so submits and decisions do not write to it.
-- Building it blocks changes to tickets. To avoid that, create it first with CONCURRENTLY.
CREATE INDEX IF NOT EXISTS tickets_finished ON tickets (state COLLATE "C", caller COLLATE "C", created_at, id) WHERE finished_at IS NOT NULL;
