-- Stores the values by which rules with unique tell calls apart, and derives which tickets reserve them.
BEGIN;

CREATE TABLE IF NOT EXISTS unique_key (
    one    boolean PRIMARY KEY DEFAULT true CHECK (one),
    sealed bytea NOT NULL
);
COMMENT ON TABLE unique_key IS 'The key of the digests in unique_values, encrypted with the keyset. It has at most one row. Another key would free every value.';

-- A digest cannot have a unique index: a correction or a late response can give two tickets one value.
CREATE TABLE IF NOT EXISTS unique_values (
    digest    bytea NOT NULL CHECK (length(digest) = 32),
    ticket_id text COLLATE "C" NOT NULL REFERENCES tickets ON DELETE CASCADE,
    kind      text NOT NULL,
    kept_for  interval NOT NULL,
    settled   boolean NOT NULL DEFAULT false,
    PRIMARY KEY (digest, ticket_id)
);
CREATE INDEX IF NOT EXISTS unique_values_by_ticket ON unique_values (ticket_id);
CREATE INDEX IF NOT EXISTS unique_values_unsettled ON unique_values (ticket_id) WHERE NOT settled;
COMMENT ON TABLE unique_values IS 'The values of each ticket under a rule with unique. The view reservations says which of them count.';
COMMENT ON COLUMN unique_values.digest IS 'An HMAC-SHA256 of the kind and the values.';
COMMENT ON COLUMN unique_values.kept_for IS 'The rule''s for, as it was at the submit.';
COMMENT ON COLUMN unique_values.settled IS 'The ticket has ended and is not in doubt. It is set late, and only shortens the search for calls in doubt.';

CREATE OR REPLACE VIEW reservations AS
SELECT u.digest, u.ticket_id, u.kind, t.caller, r.status, r.until
FROM public.unique_values u
CROSS JOIN LATERAL (SELECT caller, finished_at FROM public.tickets WHERE id = u.ticket_id OFFSET 0) t
LEFT JOIN LATERAL (SELECT took_effect, found_at FROM audit.effects WHERE ticket = u.ticket_id OFFSET 0) e ON true
CROSS JOIN LATERAL (SELECT CASE e.took_effect WHEN 'yes' THEN 'took_effect' WHEN 'unknown' THEN 'in_doubt' ELSE 'waiting' END AS status,
    CASE WHEN e.took_effect = 'yes' THEN greatest(t.finished_at, e.found_at) + u.kept_for END AS until) r
WHERE e.took_effect IS DISTINCT FROM 'no' AND (r.until > statement_timestamp()) IS NOT false;
COMMENT ON VIEW reservations IS 'The rows of unique_values that refuse another call now. until is null unless the call took effect.';

ALTER TABLE unique_key OWNER TO countersign_owner;
ALTER TABLE unique_values OWNER TO countersign_owner;
ALTER VIEW reservations OWNER TO countersign_owner;
GRANT SELECT ON audit.effects TO countersign_owner;
GRANT SELECT, INSERT, UPDATE ON unique_key TO countersign_app;
GRANT SELECT, INSERT, UPDATE (settled) ON unique_values TO countersign_app;
GRANT SELECT ON reservations TO countersign_app;

COMMIT;
