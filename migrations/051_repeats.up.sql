ALTER TABLE ticket_joins
    ADD COLUMN IF NOT EXISTS told_waiting  boolean,
    ADD COLUMN IF NOT EXISTS waiter        text,
    ADD COLUMN IF NOT EXISTS waiting_until timestamptz,
    ADD COLUMN IF NOT EXISTS delivered_to  text;
COMMENT ON COLUMN ticket_joins.told_waiting IS 'Whether a client was told that the call is still waiting. Null in rows that an older release wrote.';
COMMENT ON COLUMN ticket_joins.waiter IS 'The one request that may be given the outcome. Requests with the same key share a name, which starts with key:.';
COMMENT ON COLUMN ticket_joins.waiting_until IS 'The lease of the waiter. It counts as connected until then.';
COMMENT ON COLUMN ticket_joins.expires_at IS 'From this time on, the outcome counts as delivered.';
COMMENT ON COLUMN ticket_joins.delivered_to IS 'The request that set expires_at, and that clears it if its response breaks off. Empty if the outcome also went elsewhere.';
