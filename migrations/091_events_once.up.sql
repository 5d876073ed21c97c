-- Stores each event of a ticket once. A new row has its data as it was signed, and neither data nor canon. No row is rewritten.
-- Also adds write_conflict, with which a statement checks how many rows it has changed.

BEGIN;
ALTER TABLE audit_events ADD COLUMN IF NOT EXISTS signed_data json, ALTER data DROP NOT NULL, ALTER canon DROP NOT NULL;
COMMENT ON TABLE audit_events IS 'The append-only audit trail, hash-chained per ticket. Partitioned by the month in the ticket''s id. Read it through ticket_events.';
COMMENT ON COLUMN audit_events.signed_data IS 'The facts of the event, as they were signed; stages in it are counted from 0. Null in rows from before 0.13.0.';
COMMENT ON COLUMN audit_events.data IS 'The facts of an event from before 0.13.0; otherwise null.';
COMMENT ON COLUMN audit_events.canon IS 'The signed bytes of an event from before 0.13.0; otherwise null.';

-- It is not STRICT, so that Postgres inlines it. The service stores its UTF-8 as it is in a database of any encoding, so a
-- conversion would change the bytes.
CREATE OR REPLACE FUNCTION canon_field(value text) RETURNS bytea
LANGUAGE sql STABLE PARALLEL SAFE AS $$
    SELECT int8send(octet_length(textsend(value))::bigint) || textsend(value)
$$;
COMMENT ON FUNCTION canon_field(text) IS 'A text as the signed bytes of an event have it: its length, and then its bytes.';

-- A row that lacks both forms gets empty values, which a verifier reports.
CREATE OR REPLACE VIEW ticket_events AS
SELECT ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state,
    coalesce(data, signed_data::jsonb, '{}') AS data,
    coalesce(data::text, signed_data::text, '{}') AS data_text,
    coalesce(canon, canon_field('countersign-audit-event/v2') || canon_field(key_id) || canon_field(ticket_id) || int8send(8::bigint) || int8send(seq)
        || int8send(32::bigint) || prev_hash || canon_field(type)
        || int8send(8::bigint) || int8send(CASE WHEN isfinite(at) THEN (extract(epoch FROM at) * 1000000)::bigint ELSE 0 END)
        || canon_field(actor_kind) || canon_field(actor_name) || canon_field(actor_via) || canon_field(actor_ref) || canon_field(state)
        || canon_field(signed_data::text), '') AS canon,
    prev_hash, hash, tx, key_id, signature
FROM audit_events;
COMMENT ON VIEW ticket_events IS 'audit_events, with the data and the signed bytes of every row. data_text is cheaper than data for a client that decodes it.';
ALTER VIEW ticket_events OWNER TO countersign_owner;
ALTER FUNCTION canon_field(text) OWNER TO countersign_owner;
GRANT SELECT ON ticket_events TO countersign_app, countersign_integrator;
GRANT SELECT (ticket_id, seq, type, at, actor_kind, actor_name, actor_via, state, data, hash) ON ticket_events TO countersign_views;

DROP VIEW IF EXISTS audit_export.audit_events;
CREATE OR REPLACE VIEW audit_export.ticket_events WITH (security_barrier) AS
SELECT ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state, data, data_text, canon, prev_hash, hash, key_id, signature
FROM public.ticket_events WHERE NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user);
ALTER VIEW audit_export.ticket_events OWNER TO countersign_owner;
GRANT SELECT ON audit_export.ticket_events TO countersign_auditor;

-- Every view and function that reads the data of events now reads ticket_events. Nothing else in them changes.
DO $$
DECLARE
    reader record;
BEGIN
    FOR reader IN SELECT DISTINCT c.oid::regclass AS name, c.reloptions FROM pg_depend d JOIN pg_rewrite r ON r.oid = d.objid JOIN pg_class c ON c.oid = r.ev_class
        WHERE d.classid = 'pg_rewrite'::regclass AND d.refobjid = 'audit_events'::regclass AND c.oid <> 'ticket_events'::regclass
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW %s %s AS %s', reader.name, 'WITH (' || array_to_string(reader.reloptions, ', ') || ')',
            replace(pg_get_viewdef(reader.name), 'audit_events', 'ticket_events'));
    END LOOP;
    FOR reader IN SELECT unnest('{attempt_events, newest_finding, ticket_ending, uncounted_approvals}'::regproc[]) AS name LOOP
        EXECUTE replace(pg_get_functiondef(reader.name), 'audit_events', 'ticket_events');
    END LOOP;
END $$;

-- access_events had such a conversion.
DO $$ BEGIN
    EXECUTE 'CREATE OR REPLACE VIEW access_events AS '
        || regexp_replace(pg_get_viewdef('access_events'), 'convert_to\(([a-z_.]+), ''UTF8''::name\)', 'textsend(\1)', 'g');
END $$;

-- Without the subquery, each use of the data would parse it again.
CREATE OR REPLACE VIEW audit.timeline WITH (security_barrier) AS
SELECT e.at, e.ticket_id AS ticket, e.ticket_id AS stream, e.seq AS sequence, e.type AS event, e.actor_kind AS who_kind, nullif(e.actor_name, '') AS who, e.actor_via AS via,
    e.state, (coalesce(parsed.data->>'stage', CASE e.type WHEN 'ticket.decided' THEN parsed.data->'decision'->>'stage' END))::integer + 1 AS stage,
    parsed.data->'refusal'->>'code' AS refusal,
    coalesce(parsed.data->'decision'->>'comment', parsed.data->'refusal'->>'message', parsed.data->'question'->>'answer', parsed.data->'question'->>'text',
        parsed.data->'problem'->>'detail', parsed.data->>'reason', parsed.data->'created'->>'justification') AS said,
    t.caller, c.upstream, encode(e.hash, 'hex') AS hash,
    CASE WHEN jsonb_typeof(parsed.data->'asked') = 'array' THEN ARRAY(SELECT jsonb_array_elements_text(parsed.data->'asked')) END AS asked
FROM public.ticket_events e JOIN public.tickets t ON t.id = e.ticket_id JOIN public.calls c ON c.ticket_id = e.ticket_id,
    LATERAL (SELECT e.data OFFSET 0) parsed
UNION ALL
SELECT s.at, substring(s.stream FROM '^ticket/(tkt_[0-9a-z]{26})$'), s.stream, s.seq, s.type, s.actor_kind, nullif(s.actor_name, ''), s.actor_via,
    NULL, NULL, NULL, coalesce(s.data->>'reason', s.data->>'error'), NULL, NULL, encode(s.hash, 'hex'), NULL
FROM public.service_events s WHERE s.seq IS NOT NULL;

CREATE OR REPLACE FUNCTION write_conflict(name text, changed bigint, expected bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'write conflict in %: % of % rows had the expected state', name, changed, expected USING ERRCODE = 'integrity_constraint_violation';
END $$;
COMMENT ON FUNCTION write_conflict(text, bigint, bigint) IS 'Fails a statement that has changed fewer rows than expected. The client would learn the count only after its commit.';
ALTER FUNCTION write_conflict(text, bigint, bigint) OWNER TO countersign_owner;
COMMIT;
