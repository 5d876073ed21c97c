BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM ticket_events sent WHERE type = 'ticket.executing' AND NOT EXISTS (SELECT FROM ticket_events claim
        WHERE claim.ticket_id = sent.ticket_id AND claim.type = 'ticket.claimed' AND claim.data->'epoch' = sent.data->'epoch')) THEN
        RAISE EXCEPTION 'the database has send intents without a claim, which an earlier release cannot verify' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;

ALTER TABLE audit_events DISABLE TRIGGER no_change;
UPDATE audit_events e SET data = whole.data, canon = whole.canon FROM ticket_events whole
WHERE (whole.ticket_id, whole.seq) = (e.ticket_id, e.seq) AND e.canon IS NULL;
ALTER TABLE audit_events ENABLE TRIGGER no_change;

DROP VIEW audit_export.ticket_events;
CREATE OR REPLACE VIEW audit.timeline WITH (security_barrier) AS
SELECT e.at, e.ticket_id AS ticket, e.ticket_id AS stream, e.seq AS sequence, e.type AS event, e.actor_kind AS who_kind, nullif(e.actor_name, '') AS who, e.actor_via AS via,
    e.state, (coalesce(e.data->>'stage', CASE e.type WHEN 'ticket.decided' THEN e.data->'decision'->>'stage' END))::integer + 1 AS stage,
    e.data->'refusal'->>'code' AS refusal,
    coalesce(e.data->'decision'->>'comment', e.data->'refusal'->>'message', e.data->'question'->>'answer', e.data->'question'->>'text',
        e.data->'problem'->>'detail', e.data->>'reason', e.data->'created'->>'justification') AS said,
    t.caller, c.upstream, encode(e.hash, 'hex') AS hash,
    CASE WHEN jsonb_typeof(e.data->'asked') = 'array' THEN ARRAY(SELECT jsonb_array_elements_text(e.data->'asked')) END AS asked
FROM public.audit_events e JOIN public.tickets t ON t.id = e.ticket_id JOIN public.calls c ON c.ticket_id = e.ticket_id
UNION ALL
SELECT s.at, substring(s.stream FROM '^ticket/(tkt_[0-9a-z]{26})$'), s.stream, s.seq, s.type, s.actor_kind, nullif(s.actor_name, ''), s.actor_via,
    NULL, NULL, NULL, coalesce(s.data->>'reason', s.data->>'error'), NULL, NULL, encode(s.hash, 'hex'), NULL
FROM public.service_events s WHERE s.seq IS NOT NULL;
DO $$
DECLARE
    reader record;
BEGIN
    FOR reader IN SELECT DISTINCT c.oid::regclass AS name, c.reloptions FROM pg_depend d JOIN pg_rewrite r ON r.oid = d.objid JOIN pg_class c ON c.oid = r.ev_class
        WHERE d.classid = 'pg_rewrite'::regclass AND d.refobjid = 'ticket_events'::regclass AND c.oid <> 'ticket_events'::regclass
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW %s %s AS %s', reader.name, 'WITH (' || array_to_string(reader.reloptions, ', ') || ')',
            replace(pg_get_viewdef(reader.name), 'ticket_events', 'audit_events'));
    END LOOP;
    FOR reader IN SELECT unnest('{attempt_events, newest_finding, ticket_ending, uncounted_approvals}'::regproc[]) AS name LOOP
        EXECUTE replace(pg_get_functiondef(reader.name), 'ticket_events', 'audit_events');
    END LOOP;
END $$;
DO $$ BEGIN
    EXECUTE 'CREATE OR REPLACE VIEW access_events AS '
        || regexp_replace(pg_get_viewdef('access_events'), 'textsend\(([a-z_.]+)\)', 'convert_to(\1, ''UTF8'')', 'g');
END $$;
DROP VIEW ticket_events;
DROP FUNCTION canon_field(text), write_conflict(text, bigint, bigint);
ALTER TABLE audit_events DROP COLUMN signed_data, ALTER data SET NOT NULL, ALTER canon SET NOT NULL;
COMMENT ON TABLE audit_events IS 'The append-only audit trail, hash-chained per ticket. canon holds the signed bytes, and the other columns are derived from it. Partitioned by the month in the ticket''s id.';
COMMENT ON COLUMN audit_events.data IS 'The facts of the event; stages in it are counted from 0.';
COMMENT ON COLUMN audit_events.canon IS NULL;

CREATE VIEW audit_export.audit_events WITH (security_barrier) AS
SELECT ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state, data, canon, prev_hash, hash, key_id, signature
FROM public.audit_events WHERE NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user);
ALTER VIEW audit_export.audit_events OWNER TO countersign_owner;
GRANT SELECT ON audit_export.audit_events TO countersign_auditor;
COMMIT;
