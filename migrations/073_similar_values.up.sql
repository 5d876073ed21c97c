-- Stores the values by which a rule with unique finds possible copies. A finding that only confirms a success no longer
-- starts the rule's for again.
BEGIN;

-- These digests cannot be in unique_values, because 0.10.0 refuses a call for any row of that table.
CREATE TABLE IF NOT EXISTS similar_values (
    digest          bytea NOT NULL CHECK (length(digest) = 32),
    ticket_id       text COLLATE "C" NOT NULL REFERENCES tickets ON DELETE CASCADE,
    kind            text NOT NULL,
    in_restore_stop boolean NOT NULL,
    PRIMARY KEY (digest, ticket_id)
);
CREATE INDEX IF NOT EXISTS similar_values_by_ticket ON similar_values (ticket_id);
COMMENT ON TABLE similar_values IS 'The values of each ticket in unique_values, without case, spaces, punctuation and leading zeros.';
COMMENT ON COLUMN similar_values.digest IS 'An HMAC-SHA256 of the kind and the values.';
COMMENT ON COLUMN similar_values.in_restore_stop IS 'The call was submitted during a restore stop, so it may repeat one whose ticket is lost.';

-- No finding repeats the one before it. So the newest has changed took_effect, unless it confirms a response.
CREATE OR REPLACE VIEW reservations AS
SELECT u.digest, u.ticket_id, u.kind, t.caller, r.status, r.until
FROM public.unique_values u
CROSS JOIN LATERAL (SELECT caller, finished_at, state = 'succeeded' AND result IS NOT NULL AS answered FROM public.tickets WHERE id = u.ticket_id OFFSET 0) t
LEFT JOIN LATERAL (SELECT took_effect, found_at FROM audit.effects WHERE ticket = u.ticket_id OFFSET 0) e ON true
CROSS JOIN LATERAL (SELECT CASE e.took_effect WHEN 'yes' THEN 'took_effect' WHEN 'unknown' THEN 'in_doubt' ELSE 'waiting' END AS status,
    CASE WHEN e.took_effect IS DISTINCT FROM 'yes' THEN NULL
        WHEN e.found_at IS NULL OR t.answered AND NOT EXISTS (
            SELECT FROM public.findings f WHERE f.stream = ('ticket/' || u.ticket_id) COLLATE "default" AND f.outcome = 'failed' OFFSET 0)
        THEN t.finished_at + u.kept_for
        ELSE greatest(t.finished_at, e.found_at) + u.kept_for END AS until) r
WHERE e.took_effect IS DISTINCT FROM 'no' AND (r.until > statement_timestamp()) IS NOT false;

ALTER TABLE similar_values OWNER TO countersign_owner;
GRANT SELECT, INSERT ON similar_values TO countersign_app;

COMMIT;
