-- Access records: calls that a rule with "record: access" allows without a ticket.
BEGIN;
CREATE TABLE IF NOT EXISTS access_batches (
    seq       bigint NOT NULL CHECK (seq >= 1),
    at        timestamptz NOT NULL,
    stream    text COLLATE "C" NOT NULL CHECK (starts_with(stream, 'acc_') AND octet_length(stream) = 30),
    key_id    text NOT NULL,
    prev_hash bytea NOT NULL CHECK (octet_length(prev_hash) = 32),
    hash      bytea NOT NULL CHECK (octet_length(hash) = 32),
    signature bytea NOT NULL CHECK (octet_length(signature) = 64),
    results   json NOT NULL,
    calls     json NOT NULL,
    PRIMARY KEY (stream, seq)
) WITH (toast_tuple_target = 8160);
COMMENT ON TABLE access_batches IS 'Append-only: signed events with access records. One process writes each stream. The signed bytes are not stored; the view access_events rebuilds them.';
COMMENT ON COLUMN access_batches.stream IS 'acc_ and 26 characters that sort by time, as the id of a ticket does.';
COMMENT ON COLUMN access_batches.calls IS 'The calls that are about to be sent, as a list. The type json keeps the signed text.';
COMMENT ON COLUMN access_batches.results IS 'The results of earlier calls in this stream, by "SEQ.INDEX".';
CREATE INDEX IF NOT EXISTS access_batches_at ON access_batches USING brin (at) WITH (pages_per_range = 32, autosummarize = on);

CREATE TABLE IF NOT EXISTS access_slots (
    id       uuid PRIMARY KEY,
    worker   text NOT NULL REFERENCES workers ON DELETE CASCADE,
    upstream text NOT NULL,
    caller   text NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);
COMMENT ON TABLE access_slots IS 'Running calls without a ticket that count against a concurrency limit. The slots of a dead worker are deleted with it.';

CREATE OR REPLACE VIEW first_access_stream AS
SELECT (coalesce('acc_' || substr(max(before), 5), 'acc_')) COLLATE "C" AS stream FROM retentions;
COMMENT ON VIEW first_access_stream IS 'The lowest name of an access stream that retention keeps.';

-- canon is the canonical form of package audit: each field follows its length in 8 bytes.
CREATE OR REPLACE VIEW access_events AS
SELECT stream, seq, 'access.recorded'::text AS type, at, 'worker'::text AS actor_kind, ''::text AS actor_name, 'proxy'::text AS actor_via,
    ''::text AS actor_ref, data,
    int8send(26) || 'countersign-audit-event/v2'::bytea
        || int8send(octet_length(convert_to(key_id, 'UTF8'))) || convert_to(key_id, 'UTF8')
        || int8send(octet_length(stream)) || convert_to(stream, 'UTF8')
        || int8send(8) || int8send(seq)
        || int8send(32) || prev_hash
        || int8send(15) || 'access.recorded'::bytea
        || int8send(8) || int8send(CASE WHEN isfinite(at) THEN (extract(epoch FROM at) * 1000000)::bigint ELSE 0 END)
        || int8send(6) || 'worker'::bytea || int8send(0) || int8send(5) || 'proxy'::bytea || int8send(0) || int8send(0)
        || int8send(octet_length(convert_to(data, 'UTF8'))) || convert_to(data, 'UTF8') AS canon,
    prev_hash, hash, key_id, signature
FROM (SELECT *, '{"calls":' || calls::text || ',"results":' || results::text || '}' AS data FROM access_batches) b
WHERE stream >= (SELECT f.stream FROM first_access_stream f);
COMMENT ON VIEW access_events IS 'The access batches that retention keeps, with the columns of service_events.';

CREATE OR REPLACE FUNCTION keep_access_batches() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, public AS $$
BEGIN
    IF TG_OP = 'DELETE' AND OLD.stream < (SELECT stream FROM public.first_access_stream) THEN
        RETURN OLD;
    END IF;
    RAISE EXCEPTION '% on % is refused: its rows are facts and never change', TG_OP, TG_TABLE_NAME
        USING ERRCODE = 'restrict_violation';
END $$;
CREATE OR REPLACE TRIGGER no_change BEFORE UPDATE OR DELETE ON access_batches FOR EACH ROW EXECUTE FUNCTION keep_access_batches();
CREATE OR REPLACE TRIGGER no_truncate BEFORE TRUNCATE ON access_batches FOR EACH STATEMENT EXECUTE FUNCTION refuse_change();
CREATE OR REPLACE TRIGGER stage AFTER INSERT ON access_batches REFERENCING NEW TABLE AS added
    FOR EACH STATEMENT EXECUTE FUNCTION stage_service_events();

-- As before, and the retention also covers the log entries of access streams.
CREATE OR REPLACE FUNCTION retain_from(month timestamptz, OUT first_kept text, OUT tickets bigint, OUT entries jsonb)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    since text := coalesce((SELECT max(r.before) FROM public.retentions r), 'tkt_');
    access_since text := 'acc_' || substr(since, 5);
    access_kept text;
    open record;
    last_entry bigint;
    entered bigint;
BEGIN
    IF month <> date_trunc('month', month, 'UTC') OR month > date_trunc('month', now(), 'UTC') THEN
        RAISE EXCEPTION 'only whole months that are over can be let go: % is not the beginning of one, in UTC', month
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    first_kept := audit.first_ticket(month);
    IF first_kept <= since THEN -- it was done before
        RETURN;
    END IF;
    access_kept := 'acc_' || substr(first_kept, 5);
    SELECT t.id, CASE WHEN t.finished_at IS NULL THEN t.state ELSE 'owed a callback' END AS how INTO open FROM public.tickets t
        WHERE t.id < first_kept AND (t.finished_at IS NULL OR t.callback_state = 'pending') ORDER BY t.id LIMIT 1;
    IF FOUND THEN
        RAISE EXCEPTION 'ticket % of that time is still %', open.id, open.how USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    SELECT count(*) INTO tickets FROM public.tickets t WHERE t.id < first_kept;
    SELECT jsonb_agg(jsonb_build_array(low, high) ORDER BY low), max(high), coalesce(sum(high - low + 1), 0) INTO entries, last_entry, entered FROM (
        SELECT min(leaf_index) AS low, max(leaf_index) AS high FROM (
            SELECT leaf_index, leaf_index - row_number() OVER (ORDER BY leaf_index) AS run FROM public.audit_leaves
            WHERE stream >= since AND stream < first_kept OR stream >= access_since AND stream < access_kept) each_leaf GROUP BY run) runs;
    IF (SELECT count(*) FROM public.audit_events e WHERE e.ticket_id < first_kept)
        + (SELECT count(*) FROM public.access_batches b WHERE b.stream >= access_since AND b.stream < access_kept) <> entered
       OR last_entry >= coalesce((SELECT max(size) FROM public.audit_checkpoints), 0) THEN
        RAISE EXCEPTION 'some events of that time are in no signed checkpoint of the log yet, which is what remains of them'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    entries := coalesce(entries, '[]');
    INSERT INTO public.retentions (before, until, tickets, last_entry) VALUES (first_kept, month, tickets, last_entry);
END $$;

CREATE OR REPLACE FUNCTION keep_entries() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, public AS $$
BEGIN
    IF TG_OP = 'DELETE' AND (OLD.stream LIKE 'tkt\_%' OR OLD.stream LIKE 'acc\_%')
       AND OLD.leaf_index <= (SELECT last_entry FROM public.retentions WHERE before > 'tkt_' || substr(OLD.stream, 5) ORDER BY before LIMIT 1)
       AND OLD.leaf_index < (SELECT max(leaf_index) FROM public.audit_leaves) THEN
        IF OLD.hash = (SELECT substring(hashes FROM (OLD.leaf_index % 256)::integer * 32 + 1 FOR 32) FROM public.audit_tiles
            WHERE level = 0 AND n = OLD.leaf_index / 256) THEN
            RETURN OLD;
        END IF;
        RAISE EXCEPTION 'entry % of the log is not what the tree over it has: verify the log (countersign audit verify)', OLD.leaf_index
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    RAISE EXCEPTION '% on % is refused: its rows are facts and never change', TG_OP, TG_TABLE_NAME
        USING ERRCODE = 'restrict_violation';
END $$;

CREATE OR REPLACE FUNCTION delete_retained_access(OUT records bigint, OUT more boolean)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE oldest text := (SELECT min(stream) FROM public.access_batches WHERE stream < (SELECT stream FROM public.first_access_stream));
BEGIN
    WITH deleted AS (DELETE FROM public.access_batches WHERE stream = oldest RETURNING calls)
    SELECT coalesce(sum(json_array_length(calls)), 0) INTO records FROM deleted;
    DELETE FROM public.audit_leaves l WHERE l.stream = oldest
        AND l.leaf_index <= (SELECT r.last_entry FROM public.retentions r WHERE r.before > 'tkt_' || substr(oldest, 5) ORDER BY r.before LIMIT 1)
        AND l.leaf_index < (SELECT max(leaf_index) FROM public.audit_leaves);
    more := oldest IS NOT NULL;
END $$;
COMMENT ON FUNCTION delete_retained_access() IS 'Deletes the oldest access stream that a retention covers, with its log entries. more is false if there was none.';

-- A batch has the calls of several callers, so the view applies auditor_limits itself.
CREATE OR REPLACE VIEW audit.access WITH (security_barrier) AS
SELECT b.stream || '.' || b.seq || '.' || (c.n - 1) AS record, b.at, c.caller, c.ref AS credential, c.on_behalf_of, c.upstream, c.method, c.path,
    c.rule, c.justification, c.metadata, (r.result->>'status')::integer AS status, r.result->>'error' AS error,
    (r.result->>'ms')::bigint * interval '1 millisecond' AS duration, c.policy AS policy_digest, b.stream, b.seq AS sequence
FROM public.access_batches b
CROSS JOIN LATERAL ROWS FROM (json_to_recordset(b.calls) AS (caller text, ref text, on_behalf_of text, upstream text, method text, path text,
    rule text, justification text, metadata jsonb, policy text))
    WITH ORDINALITY AS c(caller, ref, on_behalf_of, upstream, method, path, rule, justification, metadata, policy, n)
LEFT JOIN LATERAL (
    SELECT l.results->(b.seq || '.' || (c.n - 1)) AS result FROM public.access_batches l
    WHERE l.stream = b.stream AND l.seq > b.seq AND l.results->(b.seq || '.' || (c.n - 1)) IS NOT NULL ORDER BY l.seq LIMIT 1
) r ON true
WHERE b.stream >= (SELECT f.stream FROM public.first_access_stream f)
    AND (NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user)
        OR c.caller IN (SELECT a.caller FROM public.auditor_limits a WHERE a.login = session_user));
COMMENT ON VIEW audit.access IS 'One row per call that a rule with "record: access" allowed without a ticket. Filter by at to read only part of it.';
COMMENT ON COLUMN audit.access.record IS 'The ID of the record. The client gets it in the header Countersign-Access-Record.';
COMMENT ON COLUMN audit.access.at IS 'When the record was written, which is before the call was sent.';
COMMENT ON COLUMN audit.access.caller IS 'The program that made the call.';
COMMENT ON COLUMN audit.access.credential IS 'The name of the key or the account that the caller used.';
COMMENT ON COLUMN audit.access.on_behalf_of IS 'The person that the caller acted for; null if there is none.';
COMMENT ON COLUMN audit.access.upstream IS 'The API that was called.';
COMMENT ON COLUMN audit.access.method IS 'GET or HEAD.';
COMMENT ON COLUMN audit.access.path IS 'The path, without the query.';
COMMENT ON COLUMN audit.access.rule IS 'The rule that allowed the call.';
COMMENT ON COLUMN audit.access.justification IS 'The reason that the caller gave; null if there is none.';
COMMENT ON COLUMN audit.access.metadata IS 'The labels that the caller gave; null if there are none.';
COMMENT ON COLUMN audit.access.status IS 'The status of the upstream''s response; null if there was none, or if no result is recorded.';
COMMENT ON COLUMN audit.access.error IS 'Why there is no response, such as timeout or held. If status and error are both null, the call is running or its process died.';
COMMENT ON COLUMN audit.access.duration IS 'The time until the response headers arrived or the call failed.';
COMMENT ON COLUMN audit.access.policy_digest IS 'The digest of the configuration that allowed the call.';
COMMENT ON COLUMN audit.access.stream IS 'The stream of the signed event that holds the record.';
COMMENT ON COLUMN audit.access.sequence IS 'The number of that event in its stream.';
GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.access OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;

CREATE OR REPLACE VIEW audit_export.access_events WITH (security_barrier) AS
SELECT * FROM public.access_events WHERE NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user);
ALTER VIEW audit_export.access_events OWNER TO countersign_owner;

REVOKE EXECUTE ON FUNCTION keep_access_batches(), delete_retained_access() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION delete_retained_access() TO countersign_shredder;
GRANT INSERT ON access_batches TO countersign_app;
GRANT SELECT, INSERT, DELETE ON access_slots TO countersign_app;
GRANT SELECT ON access_events, first_access_stream, audit.access TO countersign_app;
GRANT SELECT ON access_events TO countersign_integrator;
GRANT SELECT (stream, seq, at, calls, results) ON access_batches TO countersign_views;
GRANT SELECT ON first_access_stream TO countersign_views;
GRANT SELECT ON audit.access, audit_export.access_events TO countersign_auditor;
COMMIT;
