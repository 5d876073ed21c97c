-- Today's schema, for reading. make schema generates it from the migrations, so do not edit it.
-- It leaves out the partitions of the event tables, and the privileges, which are in testdata/privileges.txt.

CREATE SCHEMA audit;

COMMENT ON SCHEMA audit IS 'What auditors read: views without secrets, bodies or anything encrypted. Stages count from 1. Members of countersign_auditor may read them.';

CREATE SCHEMA audit_export;

COMMENT ON SCHEMA audit_export IS 'What countersign audit export reads when an auditor runs it. Internal: query schema audit instead.';

CREATE TYPE public.river_job_state AS ENUM (
    'available',
    'cancelled',
    'completed',
    'discarded',
    'pending',
    'retryable',
    'running',
    'scheduled'
);

CREATE FUNCTION audit.address(stored text) RETURNS text
    LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER PARALLEL SAFE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
    listed text := audit.person(stored);
    loaded text;
    entry jsonb;
BEGIN
    IF EXISTS (SELECT FROM public.service_events s WHERE s.stream = 'register' AND s.data->'afresh' ?| ARRAY[stored, public.renamed_to(stored)]) THEN
        RETURN NULL;
    END IF;
    FOR loaded IN SELECT h.version FROM audit.config_history h ORDER BY h.sequence DESC LOOP
        SELECT jsonb_path_query_first(v.settings, '$.people[*] ? (@.name == $listed)', jsonb_build_object('listed', listed)) INTO entry
        FROM public.config_versions v WHERE v.version = loaded;
        EXIT WHEN entry IS NOT NULL;
    END LOOP;
    RETURN entry->>'email';
END $_$;

COMMENT ON FUNCTION audit.address(stored text) IS 'The latest email under people of the person with a stored name. It is not verified. It is null for a name that has passed to another person, and for a limited auditor.';

CREATE FUNCTION audit.first_ticket(since timestamp with time zone) RETURNS text
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    AS $$
    -- An id is the time in milliseconds, 48 bits, and then chance: Crockford's base32 over all.
    SELECT 'tkt_' || string_agg(substr('0123456789abcdefghjkmnpqrstvwxyz',
        (((floor(extract(epoch FROM since) * 1000)::bigint << 2) >> (45 - 5 * n)) & 31)::integer + 1, 1), '' ORDER BY n) || repeat('0', 16)
    FROM generate_series(0, 9) n
$$;

COMMENT ON FUNCTION audit.first_ticket(since timestamp with time zone) IS 'The lowest id of a ticket created at that time. ticket >= audit.first_ticket(now() - interval ''7 days'') reads only the last week.';

CREATE FUNCTION audit.person(stored text) RETURNS text
    LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER PARALLEL SAFE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    latest text := public.renamed_to(stored);
    account text := coalesce(public.account_of(latest), latest);
BEGIN
    RETURN coalesce((SELECT coalesce(s.data->>'listed_as', (s.data->>'name') || ' (' || account || ')') FROM public.service_events s
        WHERE s.stream = ('name/' || account) COLLATE "default" AND s.type = 'person.named' AND s.seq IS NOT NULL ORDER BY s.seq DESC LIMIT 1), latest);
END $$;

COMMENT ON FUNCTION audit.person(stored text) IS 'The one name of the person with a stored name, also a former one: their name under people, or else their name in Slack with their stored name after it.';

CREATE FUNCTION public.account_of(listed text) RETURNS text
    LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
    AS $$
DECLARE
    account text;
    last_listed bigint;
    unlisted_at timestamptz;
BEGIN
    SELECT substr(min(s.stream), length('name/') + 1), max(s.seq) INTO account, last_listed FROM public.service_events s
    WHERE s.type = 'person.named' AND s.data->>'listed_as' = listed COLLATE "default" AND s.seq IS NOT NULL HAVING min(s.stream) = max(s.stream);
    IF account IS NULL THEN
        RETURN NULL;
    END IF;
    SELECT s.at INTO unlisted_at FROM public.service_events s WHERE s.stream = 'name/' || account AND s.seq = last_listed + 1;
    -- A person without a Slack account has no event, so only the configuration shows that they got the name.
    IF unlisted_at IS NOT NULL AND EXISTS (
        SELECT FROM (SELECT h.version, lead(h.since, 1, 'infinity') OVER (ORDER BY h.sequence) AS until FROM audit.config_history h) h
        JOIN audit.config_versions v USING (version), jsonb_array_elements(v.settings->'people') person
        WHERE h.until > unlisted_at AND person->>'name' = listed AND strpos(person::text, '"' || substr(account, length('slack:') + 1) || '"') = 0
    ) THEN
        RETURN NULL;
    END IF;
    RETURN account;
END $$;

COMMENT ON FUNCTION public.account_of(listed text) IS 'The stored name of the one Slack account that has had a name under people. It is null if the name has also been another person''s.';

CREATE FUNCTION public.advance_sequences() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY '{public.river_job,public.river_notification,public.service_events,public.audit_pending}'::text[] LOOP
        EXECUTE format('SELECT setval(%1$L, highest) FROM (SELECT max(id) AS highest FROM %2$s) t, %1$s s WHERE highest > s.last_value - (NOT s.is_called)::int',
            pg_get_serial_sequence(name, 'id'), name);
    END LOOP;
    RETURN NULL;
END $_$;

COMMENT ON FUNCTION public.advance_sequences() IS 'Moves each sequence that is behind its table to the highest ID in use.';

CREATE FUNCTION public.attempt_events(ticket text) RETURNS jsonb
    LANGUAGE plpgsql STABLE PARALLEL SAFE
    AS $$
BEGIN
    RETURN (SELECT jsonb_agg(jsonb_build_object('type', e.type, 'at', e.at, 'data', e.data) ORDER BY e.seq)
        FROM public.ticket_events e WHERE e.ticket_id = ticket AND e.type IN ('ticket.executing', 'ticket.claim_released'));
END $$;

COMMENT ON FUNCTION public.attempt_events(ticket text) IS 'The events that start and end the attempts of a ticket''s call, oldest first.';

CREATE FUNCTION public.audit_months() RETURNS TABLE(month regclass, until text)
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'public'
    AS $$
    SELECT c.oid::regclass, substring(pg_get_expr(c.relpartbound, c.oid) FROM 'TO \(''(tkt_[0-9a-z]+)''\)') COLLATE "C"
    FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid WHERE i.inhparent = 'public.audit_events'::regclass AND pg_get_expr(c.relpartbound, c.oid) <> 'DEFAULT'
$$;

COMMENT ON FUNCTION public.audit_months() IS 'Lists the monthly partitions of the audit trail, each with the lowest ticket id of the next month.';

CREATE FUNCTION public.canon_field(value text) RETURNS bytea
    LANGUAGE sql STABLE PARALLEL SAFE
    AS $$
    SELECT int8send(octet_length(textsend(value))::bigint) || textsend(value)
$$;

COMMENT ON FUNCTION public.canon_field(value text) IS 'A text as the signed bytes of an event have it: its length, and then its bytes.';

CREATE FUNCTION public.delete_retained(most integer) RETURNS bigint
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
DECLARE ids text[];
BEGIN
    SELECT array_agg(id) INTO ids FROM (
        SELECT id FROM public.tickets WHERE id < (SELECT max(before) FROM public.retentions) ORDER BY id LIMIT most) next;
    IF ids IS NULL THEN
        RETURN 0;
    END IF;
    DELETE FROM public.delivery_attempts WHERE ticket_id = ANY(ids);
    DELETE FROM public.deliveries WHERE ticket_id = ANY(ids);
    DELETE FROM public.results WHERE ticket_id = ANY(ids);
    DELETE FROM public.decisions WHERE ticket_id = ANY(ids);
    DELETE FROM public.slack_reviews WHERE ticket_id = ANY(ids);
    DELETE FROM public.slack_outbox WHERE ticket_id = ANY(ids);
    DELETE FROM public.card_copies WHERE handle IN (SELECT handle FROM public.cards WHERE ticket_id = ANY(ids));
    DELETE FROM public.cards WHERE ticket_id = ANY(ids);
    DELETE FROM public.slack_renderings WHERE ticket_id = ANY(ids);
    DELETE FROM public.lane_waiting WHERE ticket_id = ANY(ids);
    DELETE FROM public.idempotency_keys WHERE ticket_id = ANY(ids);
    DELETE FROM public.ticket_keys WHERE ticket_id = ANY(ids);
    DELETE FROM public.calls WHERE ticket_id = ANY(ids);
    DELETE FROM public.tickets WHERE id = ANY(ids);
    DELETE FROM public.audit_events WHERE ticket_id = ANY(ids)
        AND tableoid <> ALL (ARRAY(SELECT m.month::oid FROM public.audit_months() m WHERE m.until <= (SELECT max(before) FROM public.retentions)));
    RETURN cardinality(ids);
END $$;

COMMENT ON FUNCTION public.delete_retained(most integer) IS 'Deletes up to N marked tickets, oldest first, with their rows in other tables, and returns how many. drop_retained_month drops the events of whole months.';

CREATE FUNCTION public.delete_retained_access(OUT records bigint, OUT more boolean) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
DECLARE oldest text := (SELECT min(stream) FROM public.access_batches WHERE stream < (SELECT stream FROM public.first_access_stream));
BEGIN
    WITH deleted AS (DELETE FROM public.access_batches WHERE stream = oldest RETURNING calls)
    SELECT coalesce(sum(json_array_length(calls)), 0) INTO records FROM deleted;
    DELETE FROM public.audit_leaves l WHERE l.stream = oldest
        AND l.leaf_index <= (SELECT r.last_entry FROM public.retentions r WHERE r.before > 'tkt_' || substr(oldest, 5) ORDER BY r.before LIMIT 1)
        AND l.leaf_index < (SELECT max(leaf_index) FROM public.audit_leaves);
    more := oldest IS NOT NULL;
END $$;

COMMENT ON FUNCTION public.delete_retained_access(OUT records bigint, OUT more boolean) IS 'Deletes the oldest access stream that a retention covers, with its log entries. more is false if there was none.';

CREATE FUNCTION public.delete_retained_entries(after text, most integer) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    SET enable_seqscan TO 'off'
    AS $$ -- of a table of years it takes a little
DECLARE last text;
BEGIN
    SELECT max(next.stream) INTO last FROM (SELECT l.stream FROM public.audit_leaves l WHERE l.stream > after AND l.stream > 'tkt_'
        AND l.stream < (SELECT max(before) FROM public.retentions) ORDER BY l.stream LIMIT most) next;
    DELETE FROM public.audit_leaves l WHERE l.stream > after AND l.stream > 'tkt_' AND l.stream <= last
        AND l.leaf_index <= (SELECT r.last_entry FROM public.retentions r WHERE r.before > l.stream ORDER BY r.before LIMIT 1)
        AND l.leaf_index < (SELECT max(leaf_index) FROM public.audit_leaves);
    RETURN last;
END $$;

COMMENT ON FUNCTION public.delete_retained_entries(after text, most integer) IS 'Deletes about N log entries of marked tickets, starting after the given ticket. Returns the last ticket, or null if there are none.';

CREATE FUNCTION public.drop_retained_month() RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    SET lock_timeout TO '200ms'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $$ -- that nobody refers to it, indexes tell at once
DECLARE next record;
BEGIN
    SELECT m.month::text, m.until INTO next FROM public.audit_months() m WHERE m.until <= (SELECT max(before) FROM public.retentions) ORDER BY m.until LIMIT 1;
    IF next.month IS NULL THEN
        RETURN NULL;
    END IF;
    IF EXISTS (SELECT FROM public.tickets WHERE id < next.until) THEN
        RAISE EXCEPTION 'the tickets of % are not deleted yet', next.month USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    EXECUTE format('ALTER TABLE public.audit_events DETACH PARTITION %s', next.month);
    EXECUTE format('DROP TABLE %s', next.month);
    RETURN next.month;
END $$;

COMMENT ON FUNCTION public.drop_retained_month() IS 'Drops the events of the oldest month that retention covers, once its tickets are deleted. Returns the partition''s name, or null if there is none.';

CREATE FUNCTION public.ended_in_doubt(state text, send_state text, method text, result jsonb, problem jsonb) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    AS $$
    SELECT coalesce(send_state = 'unknown' OR state = 'failed' AND (
        (result->>'status')::integer >= 500 AND method NOT IN ('GET', 'HEAD', 'OPTIONS')
        OR public.typed_problem(problem) ?| '{restored,may_have_acted}'), false)
$$;

COMMENT ON FUNCTION public.ended_in_doubt(state text, send_state text, method text, result jsonb, problem jsonb) IS 'Whether the call of a finished ticket may have taken effect although it did not succeed.';

CREATE FUNCTION public.guard_delivery() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE EXCEPTION 'delivery %/% holds its payload unencrypted', NEW.ticket_id, NEW.seq USING ERRCODE = 'restrict_violation';
END $$;

CREATE FUNCTION public.guard_retention() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM public.service_events WHERE stream = 'audit' AND type = 'audit.retained' AND data->>'first_kept' = NEW.before) THEN
        RAISE EXCEPTION 'tickets are let go only together with the event that records it' USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NULL;
END $$;

CREATE FUNCTION public.guard_shredding() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM public.audit_events WHERE ticket_id = OLD.ticket_id AND type = 'ticket.shredded')
       AND NOT EXISTS (SELECT FROM public.retentions WHERE before > OLD.ticket_id) THEN
        RAISE EXCEPTION 'the key of ticket % is destroyed only together with the event that records it', OLD.ticket_id
            USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NULL;
END $$;

CREATE FUNCTION public.guard_supersedes() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM tickets it JOIN tickets by ON by.id = it.superseded_by AND by.caller = it.caller
        WHERE it.id = NEW.supersedes AND by.id = NEW.ticket_id) THEN
        RAISE EXCEPTION 'ticket % does not supersede %: that one says otherwise', NEW.ticket_id, NEW.supersedes
            USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NULL;
END $$;

CREATE FUNCTION public.guard_ticket() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NEW.version <= OLD.version THEN
        RAISE EXCEPTION 'ticket % changes only by a new version', OLD.id USING ERRCODE = 'restrict_violation';
    END IF;
    IF (NEW.id, NEW.caller, NEW.created_at, NEW.expires_at) IS DISTINCT FROM
       (OLD.id, OLD.caller, OLD.created_at, OLD.expires_at) THEN
        RAISE EXCEPTION 'ticket % keeps its id, caller and dates', OLD.id USING ERRCODE = 'restrict_violation';
    END IF;
    IF OLD.finished_at IS NOT NULL AND NEW.state <> OLD.state
       AND NOT (OLD.state = 'outcome_unknown' AND NEW.state IN ('succeeded', 'failed')) THEN
        RAISE EXCEPTION 'ticket % is final: % cannot become %', OLD.id, OLD.state, NEW.state
            USING ERRCODE = 'restrict_violation';
    END IF;
    -- The one-way door: what may have been sent is never made unsent.
    IF OLD.state = 'executing' AND NEW.state NOT IN ('executing', 'succeeded', 'failed', 'outcome_unknown') THEN
        RAISE EXCEPTION 'ticket % is being executed: it cannot become %', OLD.id, NEW.state
            USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NEW;
END $$;

CREATE FUNCTION public.guard_tile() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF (NEW.level, NEW.n) IS DISTINCT FROM (OLD.level, OLD.n) OR octet_length(NEW.hashes) < octet_length(OLD.hashes)
       OR substring(NEW.hashes FOR octet_length(OLD.hashes)) IS DISTINCT FROM OLD.hashes THEN
        RAISE EXCEPTION 'tile %/% only grows', OLD.level, OLD.n USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NEW;
END $$;

CREATE FUNCTION public.keep_access_batches() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    IF TG_OP = 'DELETE' AND OLD.stream < (SELECT stream FROM public.first_access_stream) THEN
        RETURN OLD;
    END IF;
    RAISE EXCEPTION '% on % is refused: its rows are facts and never change', TG_OP, TG_TABLE_NAME
        USING ERRCODE = 'restrict_violation';
END $$;

CREATE FUNCTION public.keep_entries() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'public'
    AS $$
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

CREATE FUNCTION public.keep_facts() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'public'
    AS $$
DECLARE ticket text;
BEGIN
    IF TG_OP = 'DELETE' THEN
        IF TG_TABLE_NAME = 'tickets' THEN ticket := OLD.id; ELSE ticket := OLD.ticket_id; END IF;
        IF EXISTS (SELECT FROM public.retentions WHERE before > ticket COLLATE "C") THEN
            RETURN OLD;
        END IF;
    END IF;
    RAISE EXCEPTION '% on % is refused: its rows are facts and never change', TG_OP, TG_TABLE_NAME
        USING ERRCODE = 'restrict_violation';
END $$;

CREATE FUNCTION public.may_reveal_hidden(query text, redact jsonb) RETURNS boolean
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    AS $_$
    SELECT EXISTS (
        SELECT FROM jsonb_array_elements_text(redact) rule, unnest(string_to_array(query, '&')) pair,
            regexp_replace(rule, '^[a-z]*', '') path,
            lower(regexp_replace(path, '[^a-zA-Z0-9]', '', 'g') COLLATE "C") whole,
            lower(regexp_replace(coalesce(substring(path FROM '([^].[]*[a-zA-Z][^].[]*)[^a-zA-Z]*$'), ''), '[^a-zA-Z0-9]', '', 'g') COLLATE "C") field,
            LATERAL (SELECT pair ~ '[;{]|%7[bB]' AS nested) n,
            lower((CASE WHEN nested THEN pair ELSE split_part(pair, '=', 1) END) COLLATE "C") written,
            regexp_replace(regexp_replace(replace(written, '%2e', '.'), '%5[bd]|]', '[', 'g'), '%([289a-f][0-9a-f]|3[a-f]|40|5[ef]|7[b-e])', '', 'g') decoded,
            regexp_replace(decoded, '[^a-z0-9.[]', '', 'g') names
        WHERE rule !~ '^(headers?|preview)\.|^body[.*]*$' AND pair ~ '=' AND pair !~ '^[^=;]*=\[redacted\]$' AND (
            decoded ~ '[%\\]|[^ -~]' OR written ~ '%e2%84%aa|%c5%bf|%c4%b[01]'
            OR (nested OR field = '' OR rule ~ '[^ -~]') AND strpos(translate(names, '.[', ''), field) > 0
            OR ARRAY[field, whole] && (regexp_split_to_array(names, '[.[]') || string_to_array(replace(names, '.', ''), '['))))
$_$;

COMMENT ON FUNCTION public.may_reveal_hidden(query text, redact jsonb) IS 'Whether a recorded query may have a value that these redactions hide. Releases before 0.5.0 recorded such values.';

CREATE FUNCTION public.newest_finding(ticket text) RETURNS jsonb
    LANGUAGE plpgsql STABLE PARALLEL SAFE
    AS $$
BEGIN
    RETURN (SELECT jsonb_build_object('outcome', f.outcome, 'reason', f.reason, 'at', f.at, 'earlier', count(*) OVER () - 1,
            'has_callback', f.outcome = (SELECT e.data->>'outcome' FROM public.ticket_events e
                WHERE e.ticket_id = ticket AND e.type = 'ticket.checked' ORDER BY e.seq DESC LIMIT 1),
            'by', jsonb_build_object('kind', f.actor_kind, 'name', f.actor_name, 'via', f.actor_via, 'ref', f.actor_ref))
        FROM public.findings f WHERE f.stream = ('ticket/' || ticket) COLLATE "default" ORDER BY f.seq DESC LIMIT 1);
END $$;

COMMENT ON FUNCTION public.newest_finding(ticket text) IS 'The newest finding on a ticket, with the number of earlier ones; null if there is none.';

CREATE FUNCTION public.prepare_months(ahead integer) RETURNS integer
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    SET lock_timeout TO '200ms'
    AS $$
DECLARE
    month timestamp := date_trunc('month', now() AT TIME ZONE 'UTC');
    last timestamp := month + make_interval(months => least(greatest(ahead, 0), 12));
    until text := (SELECT max(m.until) FROM public.audit_months() m);
    name text;
    made integer := 0;
BEGIN
    IF until > audit.first_ticket(last AT TIME ZONE 'UTC') THEN
        RETURN 0;
    END IF;
    -- Those who write hold these for a moment only, and others wait behind us for no longer than we do.
    LOCK TABLE public.tickets, public.decisions, public.results, public.deliveries IN SHARE ROW EXCLUSIVE MODE;
    until := (SELECT max(m.until) FROM public.audit_months() m); -- another process may have been faster
    WHILE audit.first_ticket(month AT TIME ZONE 'UTC') > until LOOP
        month := month - interval '1 month';
    END LOOP;
    FOR month IN SELECT generate_series(month, last, '1 month') LOOP
        CONTINUE WHEN audit.first_ticket(month AT TIME ZONE 'UTC') < until;
        -- Somebody's clock has been there already: no table can begin among those tickets, and that month's stay together elsewhere.
        CONTINUE WHEN EXISTS (SELECT FROM public.audit_events_other WHERE ticket_id >= audit.first_ticket(month AT TIME ZONE 'UTC')
            AND ticket_id < audit.first_ticket((month + interval '1 month') AT TIME ZONE 'UTC'));
        name := 'audit_events_' || to_char(month, 'YYYY_MM');
        EXECUTE format('CREATE TABLE public.%I (LIKE public.audit_events INCLUDING ALL, CONSTRAINT event_is_signed CHECK (
            key_id IS NOT NULL AND signature IS NOT NULL AND octet_length(signature) = 64)) WITH (toast_tuple_target = 8160)', name);
        EXECUTE format('CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.%I FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change()', name);
        EXECUTE format('ALTER TABLE public.audit_events ATTACH PARTITION public.%I FOR VALUES FROM (%L) TO (%L)', name,
            audit.first_ticket(month AT TIME ZONE 'UTC'), audit.first_ticket((month + interval '1 month') AT TIME ZONE 'UTC'));
        made := made + 1;
    END LOOP;
    RETURN made;
END $$;

COMMENT ON FUNCTION public.prepare_months(ahead integer) IS 'Creates missing audit partitions for this month and the next N, and returns how many it created.';

CREATE FUNCTION public.refuse_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE EXCEPTION '% on % is refused: its rows are facts and never change', TG_OP, TG_TABLE_NAME
        USING ERRCODE = 'restrict_violation';
END $$;

CREATE FUNCTION public.renamed_to(listed text) RETURNS text
    LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
    AS $$
DECLARE
    renamed jsonb;
BEGIN
    FOR renamed IN SELECT s.data->'renamed' FROM public.service_events s
        WHERE s.type = 'register.changed' AND s.data ? 'renamed' AND s.seq IS NOT NULL ORDER BY s.seq
    LOOP
        CONTINUE WHEN NOT renamed ? listed;
        EXIT WHEN EXISTS (SELECT FROM public.service_events s WHERE s.stream = 'register' AND s.data->'afresh' ? listed);
        listed := renamed->>listed;
    END LOOP;
    RETURN listed;
END $$;

COMMENT ON FUNCTION public.renamed_to(listed text) IS 'Follows a name under people through its renames. It stops at a name that has also been another person''s.';

CREATE FUNCTION public.retain_from(month timestamp with time zone, OUT first_kept text, OUT tickets bigint, OUT entries jsonb) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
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

COMMENT ON FUNCTION public.retain_from(month timestamp with time zone, OUT first_kept text, OUT tickets bigint, OUT entries jsonb) IS 'Marks all tickets before a month for deletion, if that is allowed. The caller records the event in the same transaction. The number of tickets is null if it was done before.';

CREATE FUNCTION public.river_job_state_in_bitmask(bitmask bit, state public.river_job_state) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE state
        WHEN 'available' THEN get_bit(bitmask, 7)
        WHEN 'cancelled' THEN get_bit(bitmask, 6)
        WHEN 'completed' THEN get_bit(bitmask, 5)
        WHEN 'discarded' THEN get_bit(bitmask, 4)
        WHEN 'pending'   THEN get_bit(bitmask, 3)
        WHEN 'retryable' THEN get_bit(bitmask, 2)
        WHEN 'running'   THEN get_bit(bitmask, 1)
        WHEN 'scheduled' THEN get_bit(bitmask, 0)
        ELSE 0
    END = 1;
$$;

CREATE FUNCTION public.send_state(state text, result jsonb, problem jsonb, grant_state jsonb, ticket text) RETURNS text
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    AS $$
    SELECT CASE
        WHEN result IS NOT NULL OR state = 'succeeded' OR grant_state ? 'run' AND grant_state->>'id' = ticket THEN 'sent'
        WHEN state IN ('executing', 'outcome_unknown') OR problem->>'code' = 'resolved_as_failed'
            OR public.typed_problem(problem) ? 'restored' THEN 'unknown'
        ELSE 'not_sent' END
$$;

COMMENT ON FUNCTION public.send_state(state text, result jsonb, problem jsonb, grant_state jsonb, ticket text) IS 'not_sent, sent or unknown, from the columns of a ticket.';

CREATE FUNCTION public.server_timeline() RETURNS text
    LANGUAGE plpgsql PARALLEL SAFE
    SET search_path TO 'pg_catalog'
    AS $$
DECLARE
    server text := '';
BEGIN
    BEGIN
        server := (SELECT system_identifier FROM pg_control_system()) || '/' || substring(pg_walfile_name(pg_current_wal_lsn()) FOR 8);
    EXCEPTION WHEN OTHERS THEN
    END;
    RETURN concat_ws('/', server, 'public.audit_status'::regclass::oid, extract(epoch FROM pg_postmaster_start_time()));
END $$;

COMMENT ON FUNCTION public.server_timeline() IS 'Identifies the server, its timeline, its start and this copy of the tables.';

CREATE FUNCTION public.stage_events() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    INSERT INTO public.audit_pending (stream, seq) SELECT ticket_id, seq FROM added;
    RETURN NULL;
END $$;

CREATE FUNCTION public.stage_service_events() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    INSERT INTO public.audit_pending (stream, seq) SELECT stream, seq FROM added;
    RETURN NULL;
END $$;

CREATE FUNCTION public.ticket_ending(ticket text) RETURNS jsonb
    LANGUAGE plpgsql STABLE PARALLEL SAFE
    AS $$
BEGIN
    RETURN (SELECT jsonb_build_object('at', e.at, 'reason', e.data->>'reason', 'late', e.type = 'ticket.cancel_requested',
            'by', jsonb_build_object('kind', e.actor_kind, 'name', e.actor_name, 'via', e.actor_via, 'ref', e.actor_ref))
        FROM public.ticket_events e
        WHERE e.ticket_id = ticket AND (e.type IN ('ticket.cancelled', 'ticket.cancel_requested') OR e.type = 'ticket.resolved' AND e.actor_kind = 'person')
        ORDER BY e.seq DESC LIMIT 1);
END $$;

COMMENT ON FUNCTION public.ticket_ending(ticket text) IS 'The actor, reason and time of a ticket''s cancel or of an operator''s resolution; null if there is none.';

CREATE FUNCTION public.ticket_finding(ticket text) RETURNS jsonb
    LANGUAGE plpgsql STABLE PARALLEL SAFE
    AS $$
BEGIN
    RETURN (SELECT jsonb_build_object('outcome', s.data->>'outcome', 'reason', s.data->>'reason', 'at', s.at,
            'by', jsonb_build_object('kind', s.actor_kind, 'name', s.actor_name, 'via', s.actor_via, 'ref', s.actor_ref))
        FROM public.service_events s
        WHERE s.stream = ('ticket/' || ticket) COLLATE "default" AND s.type = 'call.checked' AND s.seq IS NOT NULL ORDER BY s.seq LIMIT 1);
END $$;

COMMENT ON FUNCTION public.ticket_finding(ticket text) IS 'What an operator found out about a call that had ended in doubt; null if there is nothing.';

CREATE FUNCTION public.typed_problem(problem jsonb) RETURNS jsonb
    LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
    AS $_$
DECLARE
    restored constant text := 'the call may already have been sent, because the database was restored to an earlier state; ';
    may_have_acted constant text := 'the call may have taken effect, so check the upstream before you repeat it; ';
    code text;
    sentence text;
BEGIN
    IF problem ? 'cause' THEN
        RETURN problem;
    END IF;
    code := problem->>'code';
    sentence := problem->>'detail';
    IF starts_with(sentence, restored) THEN
        problem := problem || '{"restored": true}';
        sentence := substr(sentence, length(restored) + 1);
    END IF;
    IF starts_with(sentence, may_have_acted) THEN
        problem := problem || '{"may_have_acted": true}';
        sentence := substr(sentence, length(may_have_acted) + 1);
    END IF;
    RETURN problem || jsonb_build_object('cause', CASE
        WHEN code = 'cancelled' AND sentence ~ '^withdrawn by the caller' THEN 'caller_withdrew'
        WHEN code = 'expired' AND sentence = 'nobody decided in time' THEN 'nobody_decided'
        WHEN code = 'approval_stale' AND sentence ~ '^(the database|the start of the call was delayed)' THEN 'outage'
        WHEN code = 'no_answer' AND sentence LIKE '%(timeout)' THEN 'timeout'
        WHEN code = 'policy_tightened' AND sentence ~ 'its requester .* is inactive, because ' THEN 'requester_inactive'
        WHEN code = 'upstream_error' AND sentence ~ 'its retry_on no longer allows another attempt' THEN 'retry_unlisted'
        WHEN code = 'upstream_error' AND sentence ~ ', but ' THEN 'despite_status'
        WHEN code = 'upstream_error' AND sentence ~ 'the upstream answered [0-9]+$' THEN 'status'
        ELSE code END);
END $_$;

COMMENT ON FUNCTION public.typed_problem(problem jsonb) IS 'A ticket''s problem with its cause and its flags. They are read from the sentence if an older release stored the problem.';

CREATE FUNCTION public.uncounted_approvals(ticket text) RETURNS integer[]
    LANGUAGE plpgsql STABLE PARALLEL SAFE
    AS $_$
BEGIN
    RETURN (SELECT array_agg(d.position ORDER BY d.position)
        FROM (SELECT x.person, x.verdict, x.stage, x.seq, row_number() OVER (ORDER BY x.seq) AS position
            FROM public.decisions x WHERE x.ticket_id = ticket) d,
        -- The last event that says whether the approval counted: a tally of its stage, or a reopening that led nowhere.
        LATERAL (SELECT e.type, e.data FROM public.ticket_events e WHERE e.ticket_id = ticket AND e.seq > d.seq
            AND coalesce(e.data->>'stage', e.data->'decision'->>'stage') = d.stage::text
            AND (e.data ? 'tally' OR e.type = 'ticket.reopened' AND (SELECT t.approved_at IS NULL FROM public.tickets t WHERE t.id = ticket))
            ORDER BY e.seq DESC LIMIT 1) last
        WHERE d.verdict = 'approve' AND CASE last.type
            WHEN 'ticket.reopened' THEN d.person = ANY (string_to_array(substring(last.data->>'reason' FROM '\(from (.*)\)$'), ', '))
            ELSE NOT jsonb_path_exists(last.data, '$.tally.sets[*].by[*] ? (@ == $p)', jsonb_build_object('p', d.person)) END);
END $_$;

COMMENT ON FUNCTION public.uncounted_approvals(ticket text) IS 'The positions, from 1, of a ticket''s approvals that later events show not to have counted. It serves tickets from before lapses were recorded.';

CREATE FUNCTION public.write_conflict(name text, changed bigint, expected bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE EXCEPTION 'write conflict in %: % of % rows had the expected state', name, changed, expected USING ERRCODE = 'integrity_constraint_violation';
END $$;

COMMENT ON FUNCTION public.write_conflict(name text, changed bigint, expected bigint) IS 'Fails a statement that has changed fewer rows than expected. The client would learn the count only after its commit.';

CREATE TABLE public.access_batches (
    seq bigint NOT NULL,
    at timestamp with time zone NOT NULL,
    stream text NOT NULL COLLATE pg_catalog."C",
    key_id text NOT NULL,
    prev_hash bytea NOT NULL,
    hash bytea NOT NULL,
    signature bytea NOT NULL,
    results json NOT NULL,
    calls json NOT NULL,
    CONSTRAINT access_batches_hash_check CHECK ((octet_length(hash) = 32)),
    CONSTRAINT access_batches_prev_hash_check CHECK ((octet_length(prev_hash) = 32)),
    CONSTRAINT access_batches_seq_check CHECK ((seq >= 1)),
    CONSTRAINT access_batches_signature_check CHECK ((octet_length(signature) = 64)),
    CONSTRAINT access_batches_stream_check CHECK ((starts_with(stream, 'acc_'::text) AND (octet_length(stream) = 30)))
)
WITH (toast_tuple_target='8160');

COMMENT ON TABLE public.access_batches IS 'Append-only: signed events with access records. One process writes each stream. The signed bytes are not stored; the view access_events rebuilds them.';

COMMENT ON COLUMN public.access_batches.stream IS 'acc_ and 26 characters that sort by time, as the id of a ticket does.';

COMMENT ON COLUMN public.access_batches.results IS 'The results of earlier calls in this stream, by "SEQ.INDEX".';

COMMENT ON COLUMN public.access_batches.calls IS 'The calls that are about to be sent, as a list. The type json keeps the signed text.';

CREATE TABLE public.auditor_limits (
    login name NOT NULL,
    caller text NOT NULL
);

COMMENT ON TABLE public.auditor_limits IS 'Limits a Postgres login to some callers'' tickets in schema audit. A login without a row sees all callers.';

COMMENT ON COLUMN public.auditor_limits.login IS 'The login role. SET ROLE does not change the limit.';

COMMENT ON COLUMN public.auditor_limits.caller IS 'A caller whose tickets it sees. A single row with an empty caller hides all tickets.';

CREATE TABLE public.retentions (
    before text NOT NULL COLLATE pg_catalog."C",
    until timestamp with time zone NOT NULL,
    tickets bigint NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    last_entry bigint,
    CONSTRAINT retentions_before_check CHECK ((before ~ '^tkt_[0-9a-hjkmnp-tv-z]{26}$'::text))
);

COMMENT ON TABLE public.retentions IS 'One row per run of retention, with the time before which tickets are deleted.';

COMMENT ON COLUMN public.retentions.before IS 'The lowest id of the first month that is kept. Tickets below it are deleted or being deleted.';

COMMENT ON COLUMN public.retentions.until IS 'When that month begins, in UTC.';

COMMENT ON COLUMN public.retentions.tickets IS 'The number of tickets that it covers.';

COMMENT ON COLUMN public.retentions.last_entry IS 'The last log entry that this retention covers; null if there is none.';

CREATE VIEW public.first_access_stream AS
 SELECT (COALESCE(('acc_'::text || substr(max(retentions.before), 5)), 'acc_'::text) COLLATE "C") AS stream
   FROM public.retentions;

COMMENT ON VIEW public.first_access_stream IS 'The lowest name of an access stream that retention keeps.';

CREATE VIEW audit.access WITH (security_barrier='true') AS
 SELECT ((((b.stream || '.'::text) || b.seq) || '.'::text) || (c.n - 1)) AS record,
    b.at,
    c.caller,
    c.ref AS credential,
    c.on_behalf_of,
    c.upstream,
    c.method,
    c.path,
    c.rule,
    c.justification,
    c.metadata,
    ((r.result ->> 'status'::text))::integer AS status,
    (r.result ->> 'error'::text) AS error,
    ((((r.result ->> 'ms'::text))::bigint)::double precision * '00:00:00.001'::interval) AS duration,
    c.policy AS policy_digest,
    b.stream,
    b.seq AS sequence
   FROM ((public.access_batches b
     CROSS JOIN LATERAL ROWS FROM(json_to_recordset(b.calls) AS (caller text, ref text, on_behalf_of text, upstream text, method text, path text, rule text, justification text, metadata jsonb, policy text)) WITH ORDINALITY c(caller, ref, on_behalf_of, upstream, method, path, rule, justification, metadata, policy, n))
     LEFT JOIN LATERAL ( SELECT (l.results -> ((b.seq || '.'::text) || (c.n - 1))) AS result
           FROM public.access_batches l
          WHERE ((l.stream = b.stream) AND (l.seq > b.seq) AND ((l.results -> ((b.seq || '.'::text) || (c.n - 1))) IS NOT NULL))
          ORDER BY l.seq
         LIMIT 1) r ON (true))
  WHERE ((b.stream >= ( SELECT f.stream
           FROM public.first_access_stream f)) AND ((NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER)))) OR (c.caller IN ( SELECT a.caller
           FROM public.auditor_limits a
          WHERE (a.login = SESSION_USER)))));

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

CREATE TABLE public.audit_events (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    type text NOT NULL,
    at timestamp with time zone NOT NULL,
    actor_kind text NOT NULL,
    actor_name text NOT NULL,
    actor_via text NOT NULL,
    actor_ref text NOT NULL,
    state text NOT NULL,
    data jsonb,
    canon bytea,
    prev_hash bytea NOT NULL,
    hash bytea NOT NULL,
    tx bigint DEFAULT ((pg_current_xact_id())::text)::bigint,
    key_id text,
    signature bytea,
    signed_data json,
    CONSTRAINT audit_events_hash_check CHECK ((octet_length(hash) = 32)),
    CONSTRAINT audit_events_prev_hash_check CHECK ((octet_length(prev_hash) = 32)),
    CONSTRAINT audit_events_seq_check CHECK ((seq >= 1))
)
PARTITION BY RANGE (ticket_id);

COMMENT ON TABLE public.audit_events IS 'The append-only audit trail, hash-chained per ticket. Partitioned by the month in the ticket''s id. Read it through ticket_events.';

COMMENT ON COLUMN public.audit_events.data IS 'The facts of an event from before 0.13.0; otherwise null.';

COMMENT ON COLUMN public.audit_events.canon IS 'The signed bytes of an event from before 0.13.0; otherwise null.';

COMMENT ON COLUMN public.audit_events.tx IS 'The id of the transaction that wrote it. A stream that has read everything below an xmin has missed nothing. Null in older rows. It is not signed.';

COMMENT ON COLUMN public.audit_events.key_id IS 'Which key signed canon; null in events from before there were any.';

COMMENT ON COLUMN public.audit_events.signature IS 'Ed25519 over canon, by a key that the database does not hold.';

COMMENT ON COLUMN public.audit_events.signed_data IS 'The facts of the event, as they were signed; stages in it are counted from 0. Null in rows from before 0.13.0.';

CREATE TABLE public.calls (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    upstream text NOT NULL,
    method text NOT NULL,
    path text NOT NULL,
    query text NOT NULL,
    headers jsonb NOT NULL,
    body bytea NOT NULL,
    digest text NOT NULL,
    on_behalf_of text NOT NULL,
    justification text NOT NULL,
    metadata jsonb NOT NULL,
    callback_url text,
    callback_events text[] NOT NULL,
    plan jsonb NOT NULL,
    not_before timestamp with time zone,
    supersedes text COLLATE pg_catalog."C",
    callback_payload text DEFAULT ''::text NOT NULL,
    sealed bytea,
    callback_default boolean DEFAULT false NOT NULL,
    CONSTRAINT calls_callback_payload_check CHECK ((callback_payload = ANY (ARRAY[''::text, 'full'::text, 'thin'::text]))),
    CONSTRAINT calls_digest_check CHECK (((octet_length(digest) = 64) AND (encode(decode(digest, 'hex'::text), 'hex'::text) = digest)))
)
WITH (toast_tuple_target='8160');

COMMENT ON TABLE public.calls IS 'A ticket''s call and its plan, frozen at submit.';

COMMENT ON COLUMN public.calls.digest IS 'The digest that approvals are bound to: HMAC-SHA256 with the ticket''s key, or SHA-256 in older rows.';

COMMENT ON COLUMN public.calls.plan IS 'The plan as frozen at submit. tickets.amended_plan replaces it once that is set.';

COMMENT ON COLUMN public.calls.not_before IS 'The earliest time to send the call; null to send it as soon as it is approved.';

COMMENT ON COLUMN public.calls.supersedes IS 'The ticket of the same caller that this one replaced. That ticket names this one in superseded_by.';

COMMENT ON COLUMN public.calls.callback_payload IS 'How much of a result its callbacks carry: empty for small results only, full for all, thin for none.';

COMMENT ON COLUMN public.calls.sealed IS 'Headers and body, encrypted with the ticket''s key. The columns headers and body are then empty. Null in older rows.';

COMMENT ON COLUMN public.calls.callback_default IS 'The callback is the caller''s default. Its delivery does not prove that the client has the outcome.';

CREATE TABLE public.decisions (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    person text NOT NULL,
    seq bigint NOT NULL,
    stage integer NOT NULL,
    verdict text NOT NULL,
    comment text NOT NULL,
    digest text NOT NULL,
    groups text[] NOT NULL,
    via text NOT NULL,
    ref text NOT NULL,
    message_ts text NOT NULL,
    at timestamp with time zone NOT NULL,
    in_place_of text DEFAULT ''::text NOT NULL,
    channel text DEFAULT ''::text NOT NULL,
    rendered text DEFAULT ''::text NOT NULL,
    assertion jsonb,
    grant_terms jsonb,
    CONSTRAINT decisions_in_place_of_check CHECK ((in_place_of <> person)),
    CONSTRAINT decisions_stage_check CHECK ((stage >= 0)),
    CONSTRAINT decisions_verdict_check CHECK ((verdict = ANY (ARRAY['approve'::text, 'deny'::text, 'break_glass'::text]))),
    CONSTRAINT glass_is_broken_in_the_open CHECK (((verdict <> 'break_glass'::text) OR ((comment <> ''::text) AND (in_place_of = ''::text))))
);

COMMENT ON TABLE public.decisions IS 'Approvals, denials and break-glass approvals.';

COMMENT ON COLUMN public.decisions.seq IS 'The event in audit_events that recorded it.';

COMMENT ON COLUMN public.decisions.stage IS 'Counted from 0; cards and the API count from 1.';

COMMENT ON COLUMN public.decisions.verdict IS 'break_glass is an approval that bypasses all stages. It counts in none of them.';

COMMENT ON COLUMN public.decisions.in_place_of IS 'The absent person for whom this decision counts, and whose own vote it uses up; empty if there is none.';

COMMENT ON COLUMN public.decisions.channel IS 'The Slack conversation it was made in; empty for none.';

COMMENT ON COLUMN public.decisions.rendered IS 'SHA-256 of what the approver was shown, which is in slack_renderings; empty if Countersign showed nothing.';

COMMENT ON COLUMN public.decisions.assertion IS 'A passkey''s signature of this decision, with all that is needed to verify it; null if there is none.';

COMMENT ON COLUMN public.decisions.grant_terms IS 'The duration and the number of similar calls that this approval also covers. Null if it covers only this call.';

CREATE VIEW public.ticket_events AS
 SELECT audit_events.ticket_id,
    audit_events.seq,
    audit_events.type,
    audit_events.at,
    audit_events.actor_kind,
    audit_events.actor_name,
    audit_events.actor_via,
    audit_events.actor_ref,
    audit_events.state,
    COALESCE(audit_events.data, (audit_events.signed_data)::jsonb, '{}'::jsonb) AS data,
    COALESCE((audit_events.data)::text, (audit_events.signed_data)::text, '{}'::text) AS data_text,
    COALESCE(audit_events.canon, (((((((((((((((public.canon_field('countersign-audit-event/v2'::text) || public.canon_field(audit_events.key_id)) || public.canon_field(audit_events.ticket_id)) || int8send((8)::bigint)) || int8send(audit_events.seq)) || int8send((32)::bigint)) || audit_events.prev_hash) || public.canon_field(audit_events.type)) || int8send((8)::bigint)) || int8send(
        CASE
            WHEN isfinite(audit_events.at) THEN ((EXTRACT(epoch FROM audit_events.at) * (1000000)::numeric))::bigint
            ELSE (0)::bigint
        END)) || public.canon_field(audit_events.actor_kind)) || public.canon_field(audit_events.actor_name)) || public.canon_field(audit_events.actor_via)) || public.canon_field(audit_events.actor_ref)) || public.canon_field(audit_events.state)) || public.canon_field((audit_events.signed_data)::text)), '\x'::bytea) AS canon,
    audit_events.prev_hash,
    audit_events.hash,
    audit_events.tx,
    audit_events.key_id,
    audit_events.signature
   FROM public.audit_events;

COMMENT ON VIEW public.ticket_events IS 'audit_events, with the data and the signed bytes of every row. data_text is cheaper than data for a client that decodes it.';

CREATE TABLE public.tickets (
    id text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL,
    state text NOT NULL,
    caller text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    stage integer NOT NULL,
    stage_since timestamp with time zone NOT NULL,
    paused_us bigint NOT NULL,
    tiers integer[] NOT NULL,
    reminders integer NOT NULL,
    wake_at timestamp with time zone,
    question jsonb,
    approved_at timestamp with time zone,
    execute_by timestamp with time zone,
    epoch bigint NOT NULL,
    claimed_by text,
    execution_started_at timestamp with time zone,
    finished_at timestamp with time zone,
    cancel_requested_at timestamp with time zone,
    result jsonb,
    problem jsonb,
    callback_state text NOT NULL,
    callback_seq bigint NOT NULL,
    refusals integer NOT NULL,
    head_hash bytea NOT NULL,
    paused_hours_us bigint DEFAULT 0 NOT NULL,
    questions integer DEFAULT 0 NOT NULL,
    stalled jsonb,
    released_at timestamp with time zone,
    superseded_by text COLLATE pg_catalog."C",
    amended_plan jsonb,
    viewers jsonb,
    shredded_at timestamp with time zone,
    grant_state jsonb,
    summary bytea,
    summary_hmac text,
    preview bytea,
    preview_hmac text,
    lapses jsonb,
    reported jsonb,
    CONSTRAINT answer_is_final CHECK (((result IS NULL) OR (state = ANY (ARRAY['succeeded'::text, 'failed'::text])))),
    CONSTRAINT approval_is_whole CHECK (((approved_at IS NULL) = (execute_by IS NULL))),
    CONSTRAINT approved_first CHECK (((approved_at IS NOT NULL) OR (state <> ALL (ARRAY['approved'::text, 'executing'::text, 'succeeded'::text, 'failed'::text, 'outcome_unknown'::text])))),
    CONSTRAINT claim_is_in_force CHECK (((claimed_by IS NULL) OR ((state = ANY (ARRAY['approved'::text, 'executing'::text])) AND (epoch >= 1)))),
    CONSTRAINT final_has_finished CHECK (((finished_at IS NOT NULL) = (state = ANY (ARRAY['succeeded'::text, 'failed'::text, 'outcome_unknown'::text, 'denied'::text, 'expired'::text, 'cancelled'::text])))),
    CONSTRAINT open_is_undecided CHECK (((approved_at IS NULL) OR (state <> ALL (ARRAY['pending'::text, 'needs_info'::text, 'denied'::text])))),
    CONSTRAINT question_is_open CHECK (((state <> 'needs_info'::text) OR (question IS NOT NULL))),
    CONSTRAINT shredded_is_final CHECK (((shredded_at IS NULL) OR (finished_at IS NOT NULL))),
    CONSTRAINT stalled_is_open CHECK (((stalled IS NULL) OR (state = ANY (ARRAY['pending'::text, 'needs_info'::text])))),
    CONSTRAINT started_first CHECK (((execution_started_at IS NOT NULL) OR (state <> ALL (ARRAY['executing'::text, 'succeeded'::text, 'outcome_unknown'::text])))),
    CONSTRAINT superseded_by_another CHECK ((superseded_by <> id)),
    CONSTRAINT superseded_is_cancelled CHECK (((superseded_by IS NULL) OR (state = 'cancelled'::text))),
    CONSTRAINT tickets_callback_seq_check CHECK ((callback_seq >= 0)),
    CONSTRAINT tickets_callback_state_check CHECK ((callback_state = ANY (ARRAY['none'::text, 'pending'::text, 'delivered'::text, 'exhausted'::text]))),
    CONSTRAINT tickets_check CHECK ((expires_at > created_at)),
    CONSTRAINT tickets_claimed_by_check CHECK ((claimed_by <> ''::text)),
    CONSTRAINT tickets_epoch_check CHECK ((epoch >= 0)),
    CONSTRAINT tickets_head_hash_check CHECK ((octet_length(head_hash) = 32)),
    CONSTRAINT tickets_id_check CHECK ((id ~ '^tkt_[0-9a-hjkmnp-tv-z]{26}$'::text)),
    CONSTRAINT tickets_paused_hours_us_check CHECK ((paused_hours_us >= 0)),
    CONSTRAINT tickets_paused_us_check CHECK ((paused_us >= 0)),
    CONSTRAINT tickets_questions_check CHECK ((questions >= 0)),
    CONSTRAINT tickets_refusals_check CHECK ((refusals >= 0)),
    CONSTRAINT tickets_reminders_check CHECK ((reminders >= 0)),
    CONSTRAINT tickets_stage_check CHECK ((stage >= 0)),
    CONSTRAINT tickets_state_check CHECK ((state = ANY (ARRAY['pending'::text, 'needs_info'::text, 'approved'::text, 'executing'::text, 'succeeded'::text, 'failed'::text, 'outcome_unknown'::text, 'denied'::text, 'expired'::text, 'cancelled'::text]))),
    CONSTRAINT tickets_version_check CHECK ((version >= 1)),
    CONSTRAINT waiting_has_a_timer CHECK (((wake_at IS NOT NULL) = (state = ANY (ARRAY['pending'::text, 'needs_info'::text, 'approved'::text]))))
)
WITH (fillfactor='85');

COMMENT ON TABLE public.tickets IS 'The current state of each ticket. Only the service writes it. Each change is a new version with a row in audit_events.';

COMMENT ON COLUMN public.tickets.stage IS 'The current stage, counted from 0; cards and the API count from 1.';

COMMENT ON COLUMN public.tickets.paused_us IS 'How long questions have paused the timers of the current stage, in wall-clock time.';

COMMENT ON COLUMN public.tickets.paused_hours_us IS 'The part of paused_us within the working hours of the current stage.';

COMMENT ON COLUMN public.tickets.questions IS 'How many questions have been asked so far.';

COMMENT ON COLUMN public.tickets.stalled IS 'Why the available approvers cannot complete the ticket, and since when; null if they can.';

COMMENT ON COLUMN public.tickets.released_at IS 'When the service saw that calls.not_before had passed; null until then, or without not_before.';

COMMENT ON COLUMN public.tickets.superseded_by IS 'The ticket that replaced this one.';

COMMENT ON COLUMN public.tickets.amended_plan IS 'The plan after an escalation or a stricter policy changed it; null while calls.plan applies.';

COMMENT ON COLUMN public.tickets.viewers IS 'The people who have seen the whole call, in order; null if there are none.';

COMMENT ON COLUMN public.tickets.shredded_at IS 'When its key was destroyed, which made its data unreadable; null if it was not.';

COMMENT ON COLUMN public.tickets.grant_state IS 'The standing approval that was approved on this ticket, or a copy of the one that it used. Null if there is none.';

COMMENT ON COLUMN public.tickets.summary IS 'What the call does, in the words of its rule. Encrypted with the ticket''s key. Null if the rule has no summary.';

COMMENT ON COLUMN public.tickets.summary_hmac IS 'The keyed digest of the summary, as in the signed events.';

COMMENT ON COLUMN public.tickets.preview IS 'The object of the call before the change, redacted. Encrypted with the ticket''s key. Null if there is no preview.';

COMMENT ON COLUMN public.tickets.preview_hmac IS 'The keyed digest of the preview, as in the signed event.';

COMMENT ON COLUMN public.tickets.lapses IS 'When each approval stopped counting, by its position among the ticket''s decisions, from 1. Null if none ever did.';

COMMENT ON COLUMN public.tickets.reported IS 'The values for the plan''s response_report, from the last response and from findings; null if there are none.';

CREATE VIEW audit.attempted_approvals WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
    t.execution_started_at AS sent_at,
    t.state,
    t.caller,
    c.upstream,
    c.method,
    c.path,
    (COALESCE(t.amended_plan, c.plan) ->> 'rule'::text) AS rule,
    COALESCE(a.basis, 'rule'::text) AS basis,
    a.approved_on,
    a.person,
    NULLIF(a.in_place_of, ''::text) AS in_place_of,
    a.stage,
    a.at,
    a.lapsed_at,
    a.waited,
    a.tier,
    NULLIF(a.via, ''::text) AS via,
        CASE a.via
            WHEN 'slack'::text THEN NULLIF(regexp_replace(a.ref, '^.*/'::text, ''::text), ''::text)
            ELSE NULL::text
        END AS slack_user,
    NULLIF(a.channel, ''::text) AS slack_channel,
    NULLIF(a.message_ts, ''::text) AS slack_message,
    ((('https://slack.com/archives/'::text || NULLIF(a.channel, ''::text)) || '/p'::text) || replace(NULLIF(a.message_ts, ''::text), '.'::text, ''::text)) AS slack_link
   FROM ((public.tickets t
     JOIN public.calls c ON ((c.ticket_id = t.id)))
     LEFT JOIN LATERAL ( SELECT
                CASE d.verdict
                    WHEN 'approve'::text THEN 'approval'::text
                    ELSE d.verdict
                END AS basis,
            t.id AS approved_on,
            d.person,
            d.in_place_of,
                CASE d.verdict
                    WHEN 'approve'::text THEN (d.stage + 1)
                    ELSE NULL::integer
                END AS stage,
            d.at,
            ((t.lapses ->> (d."position")::text))::timestamp with time zone AS lapsed_at,
            (d.at - ( SELECT e.at
                   FROM public.ticket_events e
                  WHERE ((e.ticket_id = t.id) AND (e.seq < d.seq) AND (e.type = ANY (ARRAY['ticket.created'::text, 'ticket.stage_completed'::text, 'ticket.reopened'::text, 'ticket.tightened'::text])))
                  ORDER BY e.seq DESC
                 LIMIT 1)) AS waited,
            ( SELECT COALESCE(max(((e.data ->> 'number'::text))::integer), 0) AS "coalesce"
                   FROM public.ticket_events e
                  WHERE ((e.ticket_id = t.id) AND (e.seq < d.seq) AND (e.type = 'ticket.escalated'::text) AND (((e.data ->> 'stage'::text))::integer = d.stage))) AS tier,
            d.via,
            d.ref,
            d.channel,
            d.message_ts
           FROM ( SELECT x.person,
                    x.in_place_of,
                    x.verdict,
                    x.stage,
                    x.at,
                    x.seq,
                    x.via,
                    x.ref,
                    x.channel,
                    x.message_ts,
                    row_number() OVER (ORDER BY x.seq) AS "position"
                   FROM public.decisions x
                  WHERE (x.ticket_id = t.id)) d
          WHERE (d.verdict <> 'deny'::text)
        UNION ALL
         SELECT
                CASE
                    WHEN (g.covering ? 'run'::text) THEN 'run'::text
                    ELSE 'grant'::text
                END AS "case",
            (g.covering ->> 'id'::text),
            (d.value ->> 'person'::text),
            (d.value ->> 'for'::text),
            (((d.value ->> 'stage'::text))::integer + 1),
            ((d.value ->> 'at'::text))::timestamp with time zone AS timestamptz,
            NULL::timestamp with time zone AS timestamptz,
            NULL::interval AS "interval",
            NULL::integer AS int4,
            (d.value ->> 'via'::text),
            (d.value ->> 'ref'::text),
            (d.value ->> 'channel'::text),
            (d.value ->> 'message_ts'::text)
           FROM ( SELECT (e.data -> 'grant'::text) AS covering
                   FROM public.ticket_events e
                  WHERE ((e.ticket_id = t.id) AND (e.type = 'ticket.approved'::text))
                  ORDER BY e.seq DESC
                 LIMIT 1) g,
            LATERAL jsonb_array_elements((g.covering -> 'approvals'::text)) d(value)
          WHERE ((g.covering ->> 'id'::text) <> t.id)) a ON (true))
  WHERE (t.execution_started_at IS NOT NULL);

COMMENT ON VIEW audit.attempted_approvals IS 'audit.approvals, with the calls whose attempt failed before a byte was sent.';

COMMENT ON COLUMN audit.attempted_approvals.ticket IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.sent_at IS 'When the attempt began.';

COMMENT ON COLUMN audit.attempted_approvals.state IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.caller IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.upstream IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.method IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.path IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.rule IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.basis IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.approved_on IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.person IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.in_place_of IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.stage IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.at IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.lapsed_at IS 'As in audit.approvals.';

COMMENT ON COLUMN audit.attempted_approvals.waited IS 'The time from the beginning of its stage; null under a grant or a run.';

COMMENT ON COLUMN audit.attempted_approvals.tier IS 'The last escalation of its stage before it, or 0; null under a grant or a run.';

COMMENT ON COLUMN audit.attempted_approvals.via IS 'Where it was given, such as slack, console or api.';

COMMENT ON COLUMN audit.attempted_approvals.slack_user IS 'The member ID of the approver; null if they did not approve in Slack.';

COMMENT ON COLUMN audit.attempted_approvals.slack_channel IS 'The ID of the Slack conversation in which they approved.';

COMMENT ON COLUMN audit.attempted_approvals.slack_message IS 'The ts of the message on which they approved.';

COMMENT ON COLUMN audit.attempted_approvals.slack_link IS 'The address of that message.';

CREATE VIEW audit.approvals WITH (security_barrier='true') AS
 SELECT a.ticket,
    a.sent_at,
    a.state,
    a.caller,
    a.upstream,
    a.method,
    a.path,
    a.rule,
    a.basis,
    a.approved_on,
    a.person,
    a.in_place_of,
    a.stage,
    a.at,
    a.lapsed_at,
    a.waited,
    a.tier,
    a.via,
    a.slack_user,
    a.slack_channel,
    a.slack_message,
    a.slack_link
   FROM (audit.attempted_approvals a
     JOIN public.tickets t ON ((t.id = a.ticket)))
  WHERE (public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) <> 'not_sent'::text);

COMMENT ON VIEW audit.approvals IS 'One row per approval of a call that has a recorded attempt which may have left, also under a grant or a run. A call that a rule allowed has one row without a person. audit.calls also has the calls whose attempt a restore may have lost.';

COMMENT ON COLUMN audit.approvals.ticket IS 'The ticket of the call.';

COMMENT ON COLUMN audit.approvals.sent_at IS 'When the call was sent, as in audit.tickets.';

COMMENT ON COLUMN audit.approvals.state IS 'The ticket''s state now.';

COMMENT ON COLUMN audit.approvals.caller IS 'The program that asked for the call.';

COMMENT ON COLUMN audit.approvals.upstream IS 'The API that was called.';

COMMENT ON COLUMN audit.approvals.method IS 'The HTTP method, or RUN for the command of a run.';

COMMENT ON COLUMN audit.approvals.path IS 'The path, without the query.';

COMMENT ON COLUMN audit.approvals.rule IS 'The rule that matched the call.';

COMMENT ON COLUMN audit.approvals.basis IS 'approval or break_glass for a decision on this ticket, grant or run for one that covered it, and rule if the call needed no approval.';

COMMENT ON COLUMN audit.approvals.approved_on IS 'The ticket on which the person decided. Under a grant or a run, that is another ticket. Null if the basis is rule.';

COMMENT ON COLUMN audit.approvals.person IS 'The approver; null if the basis is rule.';

COMMENT ON COLUMN audit.approvals.in_place_of IS 'The absent person for whom they decided; null if there is none.';

COMMENT ON COLUMN audit.approvals.stage IS 'The stage, from 1; null if the basis is break_glass or rule.';

COMMENT ON COLUMN audit.approvals.at IS 'When they decided.';

COMMENT ON COLUMN audit.approvals.lapsed_at IS 'When the approval stopped counting; null if it counted when the call was sent. audit.timeline has the reason.';

COMMENT ON COLUMN audit.approvals.waited IS 'The time from the beginning of its stage; null under a grant or a run.';

COMMENT ON COLUMN audit.approvals.tier IS 'The last escalation of its stage before it, or 0; null under a grant or a run.';

COMMENT ON COLUMN audit.approvals.via IS 'Where it was given, such as slack, console or api.';

COMMENT ON COLUMN audit.approvals.slack_user IS 'The member ID of the approver; null if they did not approve in Slack.';

COMMENT ON COLUMN audit.approvals.slack_channel IS 'The ID of the Slack conversation in which they approved.';

COMMENT ON COLUMN audit.approvals.slack_message IS 'The ts of the message on which they approved.';

COMMENT ON COLUMN audit.approvals.slack_link IS 'The address of that message.';

CREATE VIEW audit.decisions WITH (security_barrier='true') AS
 SELECT d.ticket_id AS ticket,
    d.person,
        CASE
            WHEN ((d.verdict <> 'approve'::text) OR (t.lapses IS NULL)) THEN d.verdict
            WHEN (t.lapses ? ( SELECT (count(*))::text AS count
               FROM public.decisions x
              WHERE ((x.ticket_id = d.ticket_id) AND (x.seq <= d.seq)))) THEN 'lapsed'::text
            ELSE d.verdict
        END AS verdict,
    NULLIF(d.comment, ''::text) AS comment,
    d.at,
    (d.at - asked.at) AS after,
        CASE
            WHEN (d.verdict <> 'break_glass'::text) THEN (d.stage + 1)
            ELSE NULL::integer
        END AS stage,
        CASE
            WHEN (d.verdict <> 'break_glass'::text) THEN (((COALESCE(t.amended_plan, c.plan) -> 'stages'::text) -> d.stage) ->> 'name'::text)
            ELSE NULL::text
        END AS stage_name,
    NULLIF(d.in_place_of, ''::text) AS in_place_of,
    d.groups,
    d.via,
    t.caller,
    c.upstream,
    c.method,
    c.path,
    (COALESCE(t.amended_plan, c.plan) ->> 'rule'::text) AS rule,
    t.state,
    d.digest,
    NULLIF(d.rendered, ''::text) AS shown,
        CASE
            WHEN (d.via = 'slack'::text) THEN NULLIF("substring"(d.ref, '^(.*)/'::text), ''::text)
            ELSE NULL::text
        END AS slack_team,
        CASE
            WHEN (d.via = 'slack'::text) THEN NULLIF(regexp_replace(d.ref, '^.*/'::text, ''::text), ''::text)
            ELSE NULL::text
        END AS slack_user,
    NULLIF(d.channel, ''::text) AS slack_channel,
    NULLIF(d.message_ts, ''::text) AS slack_message
   FROM (((public.decisions d
     JOIN public.tickets t ON ((t.id = d.ticket_id)))
     JOIN public.calls c ON ((c.ticket_id = d.ticket_id)))
     LEFT JOIN LATERAL ( SELECT e.at
           FROM public.ticket_events e
          WHERE ((e.ticket_id = d.ticket_id) AND (e.seq < d.seq) AND (e.type = ANY (ARRAY['ticket.created'::text, 'ticket.stage_completed'::text, 'ticket.reopened'::text, 'ticket.tightened'::text])))
          ORDER BY e.seq DESC
         LIMIT 1) asked ON (true));

COMMENT ON VIEW audit.decisions IS 'One row per decision: who approved or denied which call, when, and how long they took.';

COMMENT ON COLUMN audit.decisions.ticket IS 'The ticket that it is about.';

COMMENT ON COLUMN audit.decisions.person IS 'Who decided.';

COMMENT ON COLUMN audit.decisions.verdict IS 'approve, deny, break_glass for a bypass of all approvers, or lapsed for an approve that no longer counts.';

COMMENT ON COLUMN audit.decisions.comment IS 'Their comment; null if there is none.';

COMMENT ON COLUMN audit.decisions.at IS 'When they decided.';

COMMENT ON COLUMN audit.decisions.after IS 'The time since the stage began. A few seconds suggest that the call was not read.';

COMMENT ON COLUMN audit.decisions.stage IS 'The stage, from 1; null for break_glass, which counts in no stage.';

COMMENT ON COLUMN audit.decisions.stage_name IS 'The stage''s name.';

COMMENT ON COLUMN audit.decisions.in_place_of IS 'The absent person for whom it counts; null if there is none.';

COMMENT ON COLUMN audit.decisions.groups IS 'The groups for which it counted.';

COMMENT ON COLUMN audit.decisions.via IS 'Where they decided, such as slack or api.';

COMMENT ON COLUMN audit.decisions.caller IS 'The program that submitted the call.';

COMMENT ON COLUMN audit.decisions.upstream IS 'The API that the call is for.';

COMMENT ON COLUMN audit.decisions.method IS 'Its HTTP method.';

COMMENT ON COLUMN audit.decisions.path IS 'Its path.';

COMMENT ON COLUMN audit.decisions.rule IS 'The rule that asked for the decision.';

COMMENT ON COLUMN audit.decisions.state IS 'The state of the ticket now.';

COMMENT ON COLUMN audit.decisions.digest IS 'Digest of the call that was decided on.';

COMMENT ON COLUMN audit.decisions.shown IS 'Digest of what they were shown in Slack; null if they were shown nothing there.';

COMMENT ON COLUMN audit.decisions.slack_team IS 'The Slack workspace ID of the user who decided; null for a decision made outside Slack.';

COMMENT ON COLUMN audit.decisions.slack_user IS 'The Slack user ID that decided; null for a decision made outside Slack.';

COMMENT ON COLUMN audit.decisions.slack_channel IS 'The ID of the Slack conversation in which the decision was made; null if there was none.';

COMMENT ON COLUMN audit.decisions.slack_message IS 'The ts of the Slack message on which the decision was made; null if there was none.';

CREATE VIEW audit.approver_load WITH (security_barrier='true') AS
 WITH open AS (
         SELECT m.person,
            count(*) AS open
           FROM (public.tickets t
             JOIN public.calls c ON ((c.ticket_id = t.id))),
            LATERAL ( SELECT DISTINCT jsonb_array_elements_text(r.value) AS person
                   FROM jsonb_each(
                        CASE jsonb_typeof((COALESCE(t.amended_plan, c.plan) -> 'roster'::text))
                            WHEN 'object'::text THEN (COALESCE(t.amended_plan, c.plan) -> 'roster'::text)
                            ELSE '{}'::jsonb
                        END) r(key, value)) m
          WHERE ((t.finished_at IS NULL) AND (t.state = ANY (ARRAY['pending'::text, 'needs_info'::text])) AND (NOT (EXISTS ( SELECT
                   FROM public.decisions d_1
                  WHERE ((d_1.ticket_id = t.id) AND (d_1.person = m.person))))))
          GROUP BY m.person
        ), decided AS (
         SELECT d_1.person,
            count(*) AS decisions,
            count(*) FILTER (WHERE (d_1.verdict = ANY (ARRAY['approve'::text, 'lapsed'::text]))) AS approvals,
            count(*) FILTER (WHERE (d_1.verdict = 'deny'::text)) AS denials,
            count(*) FILTER (WHERE (d_1.verdict = 'break_glass'::text)) AS glass_broken,
            percentile_cont((0.5)::double precision) WITHIN GROUP (ORDER BY d_1.after) AS median,
            min(d_1.after) AS fastest,
            max(d_1.at) AS last_at
           FROM audit.decisions d_1
          WHERE (d_1.at > (now() - '30 days'::interval))
          GROUP BY d_1.person
        )
 SELECT COALESCE(d.person, o.person) AS person,
    COALESCE(o.open, (0)::bigint) AS open,
    COALESCE(d.decisions, (0)::bigint) AS decisions,
    COALESCE(d.approvals, (0)::bigint) AS approvals,
    COALESCE(d.denials, (0)::bigint) AS denials,
    COALESCE(d.glass_broken, (0)::bigint) AS glass_broken,
    d.median,
    d.fastest,
    d.last_at
   FROM (decided d
     FULL JOIN open o ON ((o.person = d.person)));

COMMENT ON VIEW audit.approver_load IS 'One row per person: the tickets that may wait for them, and their decisions in the last 30 days.';

COMMENT ON COLUMN audit.approver_load.person IS 'The person''s name.';

COMMENT ON COLUMN audit.approver_load.open IS 'The open tickets whose plan lists them, and on which they have not decided. It leaves out those that ask them through a Slack user group or a schedule, because events lack the members.';

COMMENT ON COLUMN audit.approver_load.decisions IS 'Decisions in the last 30 days.';

COMMENT ON COLUMN audit.approver_load.approvals IS 'How many of those were approvals.';

COMMENT ON COLUMN audit.approver_load.denials IS 'How many of those were denials.';

COMMENT ON COLUMN audit.approver_load.glass_broken IS 'How many of those were break-glass approvals.';

COMMENT ON COLUMN audit.approver_load.median IS 'The median time from the start of a stage to their decision.';

COMMENT ON COLUMN audit.approver_load.fastest IS 'The shortest such time.';

COMMENT ON COLUMN audit.approver_load.last_at IS 'When they last decided.';

CREATE TABLE public.service_events (
    id bigint NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    stream text NOT NULL,
    type text NOT NULL,
    actor_kind text NOT NULL,
    actor_name text NOT NULL,
    actor_via text NOT NULL,
    data jsonb DEFAULT '{}'::jsonb NOT NULL,
    seq bigint,
    actor_ref text DEFAULT ''::text NOT NULL,
    canon bytea,
    prev_hash bytea,
    hash bytea,
    key_id text,
    signature bytea,
    CONSTRAINT service_events_stream_check CHECK (((length(stream) >= 1) AND (length(stream) <= 200))),
    CONSTRAINT service_events_type_check CHECK (((length(type) >= 1) AND (length(type) <= 100)))
);

COMMENT ON TABLE public.service_events IS 'Append-only events that belong to no ticket, such as verifying or disabling an endpoint, with their actor.';

COMMENT ON COLUMN public.service_events.stream IS 'What it is about, such as endpoint/end_….';

COMMENT ON COLUMN public.service_events.seq IS 'Its number in its stream, from 1. Null in events from before streams were chained, which are not evidence.';

COMMENT ON COLUMN public.service_events.canon IS 'The exact bytes that were hashed and signed; the other columns are projections of it.';

CREATE VIEW audit.calls WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
    t.caller,
    c.upstream,
    c.method,
    c.path,
        CASE
            WHEN ((c.query = ''::text) OR (NOT public.may_reveal_hidden(c.query, (p.plan -> 'redact'::text)))) THEN c.query
            ELSE NULL::text
        END AS query,
    (p.plan ->> 'rule'::text) AS rule,
    t.state,
        CASE
            WHEN ((t.finished_at IS NOT NULL) OR (p.send_state <> 'not_sent'::text)) THEN p.send_state
            ELSE NULL::text
        END AS send_state,
        CASE
            WHEN (t.finished_at IS NOT NULL) THEN public.ended_in_doubt(t.state, p.send_state, c.method, t.result, t.problem)
            ELSE NULL::boolean
        END AS may_have_been_made,
    COALESCE(( SELECT t.state
           FROM public.ticket_events e
          WHERE ((e.ticket_id = t.id) AND (e.type = 'ticket.resolved'::text))
         LIMIT 1), ( SELECT (s.data ->> 'outcome'::text)
           FROM public.service_events s
          WHERE ((s.stream = (('ticket/'::text || t.id) COLLATE "default")) AND (s.type = 'call.checked'::text) AND (s.seq IS NOT NULL))
          ORDER BY s.seq
         LIMIT 1)) AS finding,
        CASE
            WHEN (t.finished_at IS NOT NULL) THEN COALESCE(NULLIF(
            CASE
                WHEN (t.state = 'denied'::text) THEN ( SELECT d.comment
                   FROM public.decisions d
                  WHERE ((d.ticket_id = t.id) AND (d.verdict = 'deny'::text) AND (d.stage = t.stage) AND (d.comment <> ''::text))
                  ORDER BY d.seq DESC
                 LIMIT 1)
                ELSE COALESCE(( SELECT COALESCE((e.data ->> 'reason'::text), ''::text) AS "coalesce"
                   FROM public.ticket_events e
                  WHERE ((e.ticket_id = t.id) AND (e.actor_kind = ANY (ARRAY['person'::text, 'caller'::text])) AND ((e.type = ANY (ARRAY['ticket.cancelled'::text, 'ticket.resolved'::text])) OR ((e.type = 'ticket.cancel_requested'::text) AND ((t.problem ->> 'code'::text) = 'cancelled'::text))))
                  ORDER BY e.seq DESC
                 LIMIT 1),
                CASE
                    WHEN ((p.plan ? 'run'::text) AND ((t.grant_state -> 'ended'::text) ? 'by'::text)) THEN ((t.grant_state -> 'ended'::text) ->> 'reason'::text)
                    ELSE NULL::text
                END)
            END, ''::text), (t.problem ->> 'detail'::text))
            ELSE NULL::text
        END AS reason,
    ARRAY( SELECT jsonb_array_elements_text((c.plan -> 'excluded'::text)) AS jsonb_array_elements_text) AS requesters,
    ARRAY( SELECT a.person
           FROM ( SELECT (g.approval ->> 'person'::text) AS "?column?",
                    g."position"
                   FROM jsonb_array_elements((t.grant_state -> 'approvals'::text)) WITH ORDINALITY g(approval, "position")
                  WHERE p.covered
                UNION ALL
                 SELECT d.person,
                    d."position"
                   FROM ( SELECT x.person,
                            x.verdict,
                            row_number() OVER (ORDER BY x.seq) AS "position"
                           FROM public.decisions x
                          WHERE (x.ticket_id = t.id)) d
                  WHERE ((NOT p.covered) AND (d.verdict <> 'deny'::text) AND ((t.lapses ->> (d."position")::text) IS NULL))) a(person, "position")
          GROUP BY a.person
          ORDER BY (min(a."position"))) AS approvers,
    (c.plan -> 'report'::text) AS report,
    t.created_at,
    t.approved_at,
        CASE
            WHEN (p.send_state <> 'not_sent'::text) THEN t.execution_started_at
            ELSE NULL::timestamp with time zone
        END AS sent_at,
    t.finished_at,
    NULLIF(((card.data -> 'card'::text) ->> 'channel'::text), ''::text) AS slack_channel,
    NULLIF(((card.data -> 'card'::text) ->> 'ts'::text), ''::text) AS slack_message,
    (EXISTS ( SELECT
           FROM ( SELECT x.person,
                    x.verdict,
                    row_number() OVER (ORDER BY x.seq) AS "position"
                   FROM public.decisions x
                  WHERE (x.ticket_id = t.id)) d
          WHERE ((d.verdict = 'break_glass'::text) AND ((c.plan -> 'excluded'::text) ? d.person) AND ((t.lapses ->> (d."position")::text) IS NULL)))) AS own_break_glass
   FROM (((public.tickets t
     JOIN public.calls c ON ((c.ticket_id = t.id)))
     CROSS JOIN LATERAL ( SELECT COALESCE(t.amended_plan, c.plan) AS plan,
            public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) AS send_state,
            COALESCE((((t.grant_state ->> 'id'::text) <> t.id) AND (NOT (COALESCE(t.amended_plan, c.plan) ? 'reopened'::text))), false) AS covered) p)
     LEFT JOIN LATERAL ( SELECT e.data
           FROM public.ticket_events e
          WHERE ((e.ticket_id = t.id) AND (e.type = 'ticket.notified'::text))
          ORDER BY e.seq
         LIMIT 1) card ON (true));

COMMENT ON VIEW audit.calls IS 'One row per ticket: its call, who asked, who approved, and what became of it.';

COMMENT ON COLUMN audit.calls.ticket IS 'The ticket''s id. Ids sort by time: see audit.first_ticket.';

COMMENT ON COLUMN audit.calls.caller IS 'The program that submitted the call.';

COMMENT ON COLUMN audit.calls.upstream IS 'The API that the call is for.';

COMMENT ON COLUMN audit.calls.method IS 'The HTTP method, or RUN for the command of a run.';

COMMENT ON COLUMN audit.calls.path IS 'The path, without the query.';

COMMENT ON COLUMN audit.calls.query IS 'The query, with [redacted] for each hidden value; empty if there is none. Null if a parameter has the name of a redacted field, or may have in another spelling, because an old release may have recorded its value.';

COMMENT ON COLUMN audit.calls.rule IS 'The rule that matched the call.';

COMMENT ON COLUMN audit.calls.state IS 'The ticket''s state now.';

COMMENT ON COLUMN audit.calls.send_state IS 'not_sent, sent or unknown, as in the API; null while the call waits for its first attempt.';

COMMENT ON COLUMN audit.calls.may_have_been_made IS 'Whether the call may have taken effect although it did not succeed; null until the ticket has ended.';

COMMENT ON COLUMN audit.calls.finding IS 'succeeded or failed, as an operator recorded it with resolve; otherwise null.';

COMMENT ON COLUMN audit.calls.reason IS 'Why the ticket ended, in the words of the person or caller who ended it, or else in Countersign''s; null if there is no reason.';

COMMENT ON COLUMN audit.calls.requesters IS 'The stored names of the people who counted as its requesters at the submit: the caller''s owners, and the person it acted for. See audit.person.';

COMMENT ON COLUMN audit.calls.approvers IS 'The stored names of the people whose approval has not lapsed, also under a standing approval or a run. See audit.person.';

COMMENT ON COLUMN audit.calls.report IS 'The values of the rule''s report, with numbers as decimal strings; null if the rule has none.';

COMMENT ON COLUMN audit.calls.created_at IS 'When the call was submitted.';

COMMENT ON COLUMN audit.calls.approved_at IS 'When the last required approval was given; null if the call is not approved.';

COMMENT ON COLUMN audit.calls.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record. send_state says which.';

COMMENT ON COLUMN audit.calls.finished_at IS 'When the ticket ended; null if it has not.';

COMMENT ON COLUMN audit.calls.slack_channel IS 'The ID of the Slack conversation with its first card; null if it had none.';

COMMENT ON COLUMN audit.calls.slack_message IS 'The ts of that card.';

COMMENT ON COLUMN audit.calls.own_break_glass IS 'Whether one of its requesters broke the glass on it, and that has not lapsed.';

CREATE VIEW audit.config_history WITH (security_barrier='true') AS
 SELECT l.seq AS sequence,
    l.at AS since,
    l.version,
        CASE l.type
            WHEN 'config.loaded'::text THEN 'start'::text
            ELSE 'reload'::text
        END AS cause,
    NULLIF(l.actor_name, ''::text) AS host,
    l.policy_digest
   FROM ( SELECT s.seq,
            s.at,
            s.type,
            s.actor_name,
            (s.data ->> 'policy'::text) AS policy_digest,
            (s.data ->> 'version'::text) AS version,
            lag((s.data ->> 'version'::text)) OVER (ORDER BY s.seq) AS previous
           FROM public.service_events s
          WHERE ((s.stream = 'config'::text) AND (s.type = ANY (ARRAY['config.loaded'::text, 'config.reloaded'::text])) AND (s.seq IS NOT NULL) AND ((s.data ->> 'version'::text) IS NOT NULL))) l
  WHERE (l.version IS DISTINCT FROM l.previous);

COMMENT ON VIEW audit.config_history IS 'One row for each time that a process loaded another version than the last one. It does not show stopped processes or restores; countersign policy history does.';

COMMENT ON COLUMN audit.config_history.sequence IS 'The number of its event in the stream config.';

COMMENT ON COLUMN audit.config_history.since IS 'When the first process began to use it.';

COMMENT ON COLUMN audit.config_history.version IS 'The version, as in audit.config_versions.';

COMMENT ON COLUMN audit.config_history.cause IS 'start or reload.';

COMMENT ON COLUMN audit.config_history.host IS 'The host of that process.';

COMMENT ON COLUMN audit.config_history.policy_digest IS 'As in audit.tickets. Versions that differ only in their revision, keys or limits share it.';

CREATE TABLE public.config_versions (
    version text NOT NULL,
    settings jsonb NOT NULL,
    CONSTRAINT config_versions_version_check CHECK ((version ~ '^[0-9a-f]{64}$'::text))
);

COMMENT ON TABLE public.config_versions IS 'Each distinct version of the configuration. Rows are written and deleted only under the lock of the audit stream config.';

COMMENT ON COLUMN public.config_versions.version IS 'The digest of settings, which the signed events config.loaded and config.reloaded name.';

COMMENT ON COLUMN public.config_versions.settings IS 'The settings with their defaults. A keyed fingerprint replaces each secret.';

CREATE VIEW audit.config_versions WITH (security_barrier='true') AS
 SELECT v.version,
    (v.settings ->> 'revision'::text) AS revision,
    v.settings
   FROM public.config_versions v
  WHERE (v.version IN ( SELECT (s.data ->> 'version'::text)
           FROM public.service_events s
          WHERE ((s.stream = 'config'::text) AND (s.seq IS NOT NULL))));

COMMENT ON VIEW audit.config_versions IS 'One row per version of the configuration, until retention deletes it.';

COMMENT ON COLUMN audit.config_versions.version IS 'The digest of settings.';

COMMENT ON COLUMN audit.config_versions.revision IS 'The revision that the configuration states, such as a commit; null without one.';

COMMENT ON COLUMN audit.config_versions.settings IS 'The settings with their defaults. A fingerprint replaces each secret and key.';

CREATE TABLE public.deliveries (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    message_id text NOT NULL,
    event_type text NOT NULL,
    url text NOT NULL,
    payload bytea NOT NULL,
    state text NOT NULL,
    attempts integer NOT NULL,
    next_attempt_at timestamp with time zone,
    created_at timestamp with time zone NOT NULL,
    endpoint_id text COLLATE pg_catalog."C",
    sealed bytea,
    trigger text DEFAULT 'auto'::text NOT NULL,
    claimed_by text,
    claimed_until timestamp with time zone,
    CONSTRAINT claim_has_an_end CHECK (((claimed_by IS NULL) = (claimed_until IS NULL))),
    CONSTRAINT claimed_is_pending CHECK (((claimed_by IS NULL) OR (state = 'pending'::text))),
    CONSTRAINT deliveries_attempts_check CHECK ((attempts >= 0)),
    CONSTRAINT deliveries_message_id_check CHECK ((message_id ~ '^msg_[0-9a-hjkmnp-tv-z]{26}$'::text)),
    CONSTRAINT deliveries_state_check CHECK ((state = ANY (ARRAY['pending'::text, 'delivered'::text, 'exhausted'::text]))),
    CONSTRAINT deliveries_trigger_check CHECK ((trigger = ANY (ARRAY['auto'::text, 'manual'::text]))),
    CONSTRAINT pending_is_due CHECK (((state = 'pending'::text) = (next_attempt_at IS NOT NULL)))
);

COMMENT ON TABLE public.deliveries IS 'Callbacks to callers. sealed has the body of one from before 0.13.0, and callback_bodies that of any other.';

COMMENT ON COLUMN public.deliveries.endpoint_id IS 'The endpoint it goes to; null in older rows, until they are claimed.';

COMMENT ON COLUMN public.deliveries.sealed IS 'The payload, encrypted with a key that is not in the database. The column payload is then empty.';

COMMENT ON COLUMN public.deliveries.trigger IS 'What causes the next attempt: the schedule, or a request to redeliver.';

COMMENT ON COLUMN public.deliveries.claimed_by IS 'The worker that is sending it, until claimed_until; null if there is none.';

CREATE TABLE public.delivery_attempts (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    number integer NOT NULL,
    at timestamp with time zone NOT NULL,
    status integer NOT NULL,
    error text NOT NULL,
    duration_ms bigint NOT NULL,
    next_at timestamp with time zone,
    trigger text DEFAULT 'auto'::text NOT NULL,
    class text DEFAULT ''::text NOT NULL,
    address text DEFAULT ''::text NOT NULL,
    dns_ms bigint,
    connect_ms bigint,
    tls_ms bigint,
    first_byte_ms bigint,
    snippet bytea,
    CONSTRAINT delivery_attempts_number_check CHECK ((number >= 1))
);

COMMENT ON TABLE public.delivery_attempts IS 'Each attempt to post a callback, with its outcome.';

COMMENT ON COLUMN public.delivery_attempts.class IS 'What kind of failure it was, such as dns, tls, timeout or status; empty for none.';

COMMENT ON COLUMN public.delivery_attempts.address IS 'The address that was connected to; empty for none. Not for callers.';

COMMENT ON COLUMN public.delivery_attempts.snippet IS 'The start of the response, for verified endpoints only, encrypted with a key that is not in the database.';

CREATE VIEW audit.deliveries WITH (security_barrier='true') AS
 SELECT d.message_id AS message,
    d.ticket_id AS ticket,
    t.caller,
    d.event_type AS event,
    "substring"(d.url, '^[a-z]+://(?:[^/?#@]*@)?([^/?#]+)'::text) AS receiver,
    d.state,
    d.attempts,
    d.created_at,
        CASE
            WHEN (d.state = 'pending'::text) THEN COALESCE(( SELECT
                    CASE e.type
                        WHEN 'ticket.redelivery_requested'::text THEN e.at
                        ELSE last.next_at
                    END AS next_at
               FROM public.ticket_events e
              WHERE ((e.ticket_id = d.ticket_id) AND (e.seq > d.seq) AND (((e.data -> 'delivery'::text) -> 'seq'::text) = to_jsonb(d.seq)))
              ORDER BY e.seq DESC
             LIMIT 1), d.created_at)
            ELSE NULL::timestamp with time zone
        END AS next_attempt_at,
    last.at AS last_attempt_at,
    NULLIF(last.status, 0) AS last_status,
    NULLIF(last.class, ''::text) AS last_error,
    (
        CASE
            WHEN (d.state <> 'delivered'::text) THEN NULL::timestamp with time zone
            WHEN ((last.status >= 200) AND (last.status <= 299)) THEN last.at
            ELSE ( SELECT COALESCE(max(e.at), last.at) AS "coalesce"
               FROM public.ticket_events e
              WHERE ((e.ticket_id = d.ticket_id) AND (e.type = 'ticket.callback_delivered'::text) AND (((e.data -> 'delivery'::text) -> 'seq'::text) = to_jsonb(d.seq))))
        END - d.created_at) AS delivered_after
   FROM ((public.deliveries d
     JOIN public.tickets t ON ((t.id = d.ticket_id)))
     LEFT JOIN LATERAL ( SELECT a.at,
            a.status,
            a.class,
            a.next_at
           FROM public.delivery_attempts a
          WHERE ((a.ticket_id = d.ticket_id) AND (a.seq = d.seq))
          ORDER BY a.number DESC
         LIMIT 1) last ON (true));

COMMENT ON VIEW audit.deliveries IS 'One row per callback, pending or finished.';

COMMENT ON COLUMN audit.deliveries.message IS 'The id that the receiver sees as webhook-id.';

COMMENT ON COLUMN audit.deliveries.ticket IS 'The ticket that it is about.';

COMMENT ON COLUMN audit.deliveries.caller IS 'The caller that receives it.';

COMMENT ON COLUMN audit.deliveries.event IS 'Its event type, such as ticket.succeeded.';

COMMENT ON COLUMN audit.deliveries.receiver IS 'The host that it goes to.';

COMMENT ON COLUMN audit.deliveries.state IS 'pending, delivered or exhausted.';

COMMENT ON COLUMN audit.deliveries.attempts IS 'The number of attempts.';

COMMENT ON COLUMN audit.deliveries.created_at IS 'When it was enqueued.';

COMMENT ON COLUMN audit.deliveries.next_attempt_at IS 'When the next attempt is due according to the signed events; null if there is none. Pausing or enabling the endpoint can move the real attempt.';

COMMENT ON COLUMN audit.deliveries.last_attempt_at IS 'When it was last tried; null: never.';

COMMENT ON COLUMN audit.deliveries.last_status IS 'The HTTP status of the last attempt; null if there was no response.';

COMMENT ON COLUMN audit.deliveries.last_error IS 'The class of the last failure, such as dns, tls, timeout or status; null if there was none.';

COMMENT ON COLUMN audit.deliveries.delivered_after IS 'The time until it was delivered; null if it is pending or exhausted.';

CREATE VIEW public.findings AS
 SELECT s.stream,
    s.seq,
    (s.data ->> 'outcome'::text) AS outcome,
    (s.data ->> 'reason'::text) AS reason,
    s.at,
    s.actor_kind,
    s.actor_name,
    s.actor_via,
    s.actor_ref
   FROM public.service_events s
  WHERE ((s.type = ANY (ARRAY['call.checked'::text, 'call.corrected'::text])) AND (s.seq IS NOT NULL));

COMMENT ON VIEW public.findings IS 'The service events that say what became of a call. The stream is ticket/ and the ticket''s id.';

CREATE VIEW audit.effects WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
        CASE
            WHEN (t.finished_at IS NULL) THEN NULL::text
            WHEN (f.outcome = 'failed'::text) THEN 'no'::text
            WHEN ((f.outcome = 'succeeded'::text) OR (t.state = 'succeeded'::text)) THEN 'yes'::text
            WHEN ((t.problem ->> 'code'::text) = 'resolved_as_failed'::text) THEN 'no'::text
            WHEN ((t.state = 'outcome_unknown'::text) OR public.ended_in_doubt(t.state, p.send_state, c.method, t.result, t.problem)) THEN 'unknown'::text
            WHEN ((c.plan ? 'run'::text) AND (p.send_state = 'sent'::text)) THEN 'yes'::text
            ELSE 'no'::text
        END AS took_effect,
    f.outcome AS finding,
    f.reason AS finding_reason,
    f.actor_name AS found_by,
    f.at AS found_at
   FROM (((public.tickets t
     JOIN public.calls c ON ((c.ticket_id = t.id)))
     CROSS JOIN LATERAL ( SELECT public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) AS send_state) p)
     LEFT JOIN LATERAL ( SELECT s.seq,
            s.outcome,
            s.reason,
            s.actor_name,
            s.at
           FROM public.findings s
          WHERE (s.stream = (('ticket/'::text || t.id) COLLATE "default"))
        UNION ALL
         SELECT 0,
            t.state,
            (e.data ->> 'reason'::text),
            e.actor_name,
            e.at
           FROM public.ticket_events e
          WHERE ((t.result IS NULL) AND (t.state = ANY (ARRAY['succeeded'::text, 'failed'::text])) AND (e.ticket_id = t.id) AND (e.type = 'ticket.resolved'::text) AND (e.actor_kind = 'person'::text))
  ORDER BY 1 DESC
 LIMIT 1) f ON (true));

COMMENT ON VIEW audit.effects IS 'One row per ticket: whether its call took effect, and its newest finding.';

COMMENT ON COLUMN audit.effects.ticket IS 'The ticket''s id.';

COMMENT ON COLUMN audit.effects.took_effect IS 'yes, no or unknown, as in the API; null until the ticket has ended.';

COMMENT ON COLUMN audit.effects.finding IS 'succeeded or failed, by the newest finding or by the resolution of an unknown outcome; otherwise null.';

COMMENT ON COLUMN audit.effects.finding_reason IS 'How the operator knows, or what the late response was.';

COMMENT ON COLUMN audit.effects.found_by IS 'The operator''s stored name, or Countersign for a late response.';

COMMENT ON COLUMN audit.effects.found_at IS 'When the finding was recorded.';

CREATE VIEW audit.executions WITH (security_barrier='true') AS
 SELECT e.ticket_id AS ticket,
    ((e.data ->> 'epoch'::text))::bigint AS attempt,
    e.at AS sent_at,
        CASE
            WHEN (o.type = 'ticket.executing'::text) THEN 'sent_again'::text
            WHEN ((o.type = 'ticket.failed'::text) AND ((o.data -> 'result'::text) IS NULL)) THEN 'not_sent'::text
            ELSE substr(o.type, 8)
        END AS outcome,
    ended.at AS ended_at,
    (ended.at - e.at) AS took,
    (((o.data -> 'result'::text) ->> 'status'::text))::integer AS status,
    (((o.data -> 'result'::text) ->> 'size'::text))::bigint AS size,
    ((o.data -> 'result'::text) ->> 'digest'::text) AS result_digest,
    ((ended.data -> 'problem'::text) ->> 'code'::text) AS problem,
    ((ended.data -> 'problem'::text) ->> 'detail'::text) AS problem_detail,
    r.state AS resolved_as,
    r.actor_name AS resolved_by,
    r.at AS resolved_at,
    t.caller,
    c.upstream,
    c.method,
    c.path,
    (COALESCE(t.amended_plan, c.plan) ->> 'rule'::text) AS rule,
    (e.data ->> 'digest'::text) AS digest
   FROM (((((public.tickets t
     JOIN public.calls c ON ((c.ticket_id = t.id)))
     JOIN public.ticket_events e ON (((e.ticket_id = t.id) AND (e.type = 'ticket.executing'::text))))
     LEFT JOIN LATERAL ( SELECT first.type,
            first.at,
            first.data,
            first.seq
           FROM ( SELECT n.type,
                    n.at,
                    n.data,
                    n.seq
                   FROM public.ticket_events n
                  WHERE ((n.ticket_id = e.ticket_id) AND (n.seq > e.seq) AND (n.type = ANY (ARRAY['ticket.succeeded'::text, 'ticket.failed'::text, 'ticket.outcome_unknown'::text, 'ticket.executing'::text])))
                  ORDER BY n.seq
                 LIMIT 1) first) o ON (true))
     LEFT JOIN LATERAL ( SELECT first.at,
            first.data
           FROM ( SELECT n.at,
                    n.data
                   FROM public.ticket_events n
                  WHERE ((n.ticket_id = e.ticket_id) AND (n.seq > e.seq) AND
                        CASE
                            WHEN (o.type <> 'ticket.executing'::text) THEN (n.seq = o.seq)
                            ELSE (n.type = ANY (ARRAY['ticket.claim_released'::text, 'ticket.executing'::text]))
                        END)
                  ORDER BY n.seq
                 LIMIT 1) first) ended ON (true))
     LEFT JOIN LATERAL ( SELECT n.state,
            n.actor_name,
            n.at
           FROM public.ticket_events n
          WHERE ((n.ticket_id = e.ticket_id) AND (n.seq > o.seq) AND (n.type = 'ticket.resolved'::text) AND (o.type = 'ticket.outcome_unknown'::text))
          ORDER BY n.seq DESC
         LIMIT 1) r ON (true))
  WHERE (t.execution_started_at IS NOT NULL);

COMMENT ON VIEW audit.executions IS 'One row per attempt to send a call, with its outcome.';

COMMENT ON COLUMN audit.executions.ticket IS 'The call''s ticket.';

COMMENT ON COLUMN audit.executions.attempt IS 'The number of the claim that made the attempt. Later attempts have higher numbers.';

COMMENT ON COLUMN audit.executions.sent_at IS 'When the send intent was committed, just before the call was sent.';

COMMENT ON COLUMN audit.executions.outcome IS 'succeeded, failed, outcome_unknown, not_sent if it provably never left, or sent_again for an idempotent call without a response. Null while it is running or about to be sent again.';

COMMENT ON COLUMN audit.executions.ended_at IS 'When the outcome was recorded.';

COMMENT ON COLUMN audit.executions.took IS 'How long it took.';

COMMENT ON COLUMN audit.executions.status IS 'The HTTP status of the response; null if there was none.';

COMMENT ON COLUMN audit.executions.size IS 'The response''s length in bytes.';

COMMENT ON COLUMN audit.executions.result_digest IS 'The response''s digest.';

COMMENT ON COLUMN audit.executions.problem IS 'The code of the error; null if there was none.';

COMMENT ON COLUMN audit.executions.problem_detail IS 'The error as a sentence.';

COMMENT ON COLUMN audit.executions.resolved_as IS 'What an operator resolved an unknown outcome as; null if it is not resolved.';

COMMENT ON COLUMN audit.executions.resolved_by IS 'The operator who resolved it.';

COMMENT ON COLUMN audit.executions.resolved_at IS 'When it was resolved.';

COMMENT ON COLUMN audit.executions.caller IS 'The program that submitted the call.';

COMMENT ON COLUMN audit.executions.upstream IS 'The API that it was sent to.';

COMMENT ON COLUMN audit.executions.method IS 'Its HTTP method.';

COMMENT ON COLUMN audit.executions.path IS 'Its path.';

COMMENT ON COLUMN audit.executions.rule IS 'The rule that matched the call.';

COMMENT ON COLUMN audit.executions.digest IS 'Digest of the call, computed again just before it was sent.';

CREATE VIEW audit.group_history WITH (security_barrier='true') AS
 SELECT substr(s.stream, (length('group/'::text) + 1)) AS group_name,
    s.seq AS sequence,
    COALESCE(((s.data ->> 'seen_at'::text))::timestamp with time zone, s.at) AS since,
    (s.data ->> 'usergroup'::text) AS slack_usergroup,
    (s.data -> 'accounts'::text) AS accounts,
    (s.data -> 'people'::text) AS people
   FROM public.service_events s
  WHERE ((s.type = 'group.changed'::text) AND (s.seq IS NOT NULL));

COMMENT ON VIEW audit.group_history IS 'One row for each time that Countersign saw the members of a Slack user group change.';

COMMENT ON COLUMN audit.group_history.group_name IS 'The group in the configuration. The name (inactive) stands for the people whose Slack account may not act.';

COMMENT ON COLUMN audit.group_history.sequence IS 'The number of its event in the stream of that group.';

COMMENT ON COLUMN audit.group_history.since IS 'When Countersign saw these members.';

COMMENT ON COLUMN audit.group_history.slack_usergroup IS 'The ID of the user group.';

COMMENT ON COLUMN audit.group_history.accounts IS 'The IDs of all its members, as a JSON list.';

COMMENT ON COLUMN audit.group_history.people IS 'The people who count as its members, as a JSON list of stored names.';

CREATE VIEW audit.outcomes WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
    t.state,
    NULLIF(public.send_state(t.state, t.result, t.problem, t.grant_state, t.id),
        CASE
            WHEN (t.finished_at IS NULL) THEN 'not_sent'::text
            ELSE NULL::text
        END) AS send_state,
    t.finished_at,
    COALESCE(stop.actor_kind, ending.actor_kind) AS ended_by_kind,
    NULLIF(COALESCE(stop.actor_name, ending.actor_name), ''::text) AS ended_by,
    NULLIF(COALESCE(stop.reason, (ending.data ->> 'reason'::text)), ''::text) AS reason
   FROM ((public.tickets t
     LEFT JOIN LATERAL ( SELECT e.actor_kind,
            e.actor_name,
            e.data
           FROM public.ticket_events e
          WHERE ((e.ticket_id = t.id) AND (t.finished_at IS NOT NULL) AND (e.type = ANY (ARRAY['ticket.succeeded'::text, 'ticket.failed'::text, 'ticket.outcome_unknown'::text, 'ticket.resolved'::text, 'ticket.denied'::text, 'ticket.expired'::text, 'ticket.cancelled'::text])))
          ORDER BY e.seq DESC
         LIMIT 1) ending ON (true))
     LEFT JOIN LATERAL ( SELECT e.actor_kind,
            e.actor_name,
            COALESCE((e.data ->> 'reason'::text), ((e.data -> 'grant_end'::text) ->> 'reason'::text), ''::text) AS reason,
            ((e.type = 'ticket.cancel_requested'::text) OR ((e.data -> 'grant_end'::text) ? 'by'::text)) AS asked
           FROM public.ticket_events e
          WHERE ((e.ticket_id = t.id) AND (e.type = ANY (ARRAY['ticket.cancel_requested'::text, 'ticket.grant_ended'::text])) AND (t.state <> 'cancelled'::text) AND ((t.problem ->> 'code'::text) = ANY (ARRAY['cancelled'::text, 'run_ended'::text, 'run_lost'::text])))
          ORDER BY e.seq
         LIMIT 1) stop ON (stop.asked));

COMMENT ON VIEW audit.outcomes IS 'One row per ticket: whether its call was sent, and who ended it.';

COMMENT ON COLUMN audit.outcomes.ticket IS 'The ticket''s id.';

COMMENT ON COLUMN audit.outcomes.state IS 'The ticket''s state now.';

COMMENT ON COLUMN audit.outcomes.send_state IS 'not_sent, sent or unknown, as in the API; null while the call waits. For a run, whether its command was started.';

COMMENT ON COLUMN audit.outcomes.finished_at IS 'When the ticket ended; null if it has not.';

COMMENT ON COLUMN audit.outcomes.ended_by_kind IS 'person, caller, policy, timer or worker; null until the ticket has ended.';

COMMENT ON COLUMN audit.outcomes.ended_by IS 'The name of who or what ended the ticket, or resolved its outcome. audit.decisions has every denial.';

COMMENT ON COLUMN audit.outcomes.reason IS 'The reason for the denial, the cancel or the resolution; null if there is none.';

CREATE VIEW audit.people WITH (security_barrier='true') AS
 SELECT DISTINCT ON (s.stream) substr(s.stream, (length('name/'::text) + 1)) AS person,
    (s.data ->> 'name'::text) AS name,
    (s.data ->> 'listed_as'::text) AS listed_as,
    s.at AS since
   FROM public.service_events s
  WHERE ((s.type = 'person.named'::text) AND (s.seq IS NOT NULL))
  ORDER BY s.stream, s.seq DESC;

COMMENT ON VIEW audit.people IS 'One row per Slack account that other views can name as slack:U0123ABCD. They name a listed person differently, so use audit.person and no join.';

COMMENT ON COLUMN audit.people.person IS 'The stored name that the account has while its person is not listed.';

COMMENT ON COLUMN audit.people.name IS 'Their latest known name in Slack, which they can choose.';

COMMENT ON COLUMN audit.people.listed_as IS 'Their name under people in the configuration; null unless they are listed.';

COMMENT ON COLUMN audit.people.since IS 'When Countersign recorded this row.';

CREATE VIEW public.reversals AS
 SELECT t.id AS ticket,
    f.at
   FROM (public.findings f
     JOIN public.tickets t ON (((t.id = substr(f.stream, (length('ticket/'::text) + 1))) AND (f.stream = (('ticket/'::text || t.id) COLLATE "default")))))
  WHERE ((f.outcome = 'failed'::text) AND (NOT (EXISTS ( SELECT
           FROM public.findings newer
          WHERE ((newer.stream = f.stream) AND (newer.seq > f.seq))
         OFFSET 0))) AND ((t.state = 'succeeded'::text) OR (EXISTS ( SELECT
           FROM public.findings older
          WHERE ((older.stream = f.stream) AND (older.outcome = 'succeeded'::text))
         OFFSET 0)) OR ((t.grant_state ? 'run'::text) AND ((t.grant_state ->> 'id'::text) = t.id) AND ((t.problem ->> 'code'::text) IS DISTINCT FROM 'resolved_as_failed'::text) AND (NOT public.ended_in_doubt(t.state, 'sent'::text, 'RUN'::text, t.result, t.problem)))));

COMMENT ON VIEW public.reversals IS 'The tickets whose newest finding changed took_effect from yes to no, with the time of that finding.';

CREATE VIEW audit.records WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
    t.caller,
    t.upstream,
    t.method,
    (t.path COLLATE "C") AS path,
    k.query,
    (t.plan ->> 'rule'::text) AS rule,
    NULLIF(t.justification, ''::text) AS justification,
    ARRAY( SELECT audit.person(unnest(k.requesters)) AS person) AS requesters,
    ARRAY( SELECT audit.person(unnest(k.approvers)) AS person) AS approvers,
    e.took_effect,
        CASE
            WHEN (t.plan ? 'response_report'::text) THEN (COALESCE((t.plan -> 'report'::text), '{}'::jsonb) || ( SELECT jsonb_object_agg(name.name,
                    CASE
                        WHEN (t.finished_at IS NOT NULL) THEN (t.reported -> name.name)
                        ELSE NULL::jsonb
                    END) AS jsonb_object_agg
               FROM jsonb_object_keys((t.plan -> 'response_report'::text)) name(name)))
            ELSE (t.plan -> 'report'::text)
        END AS report,
    t.created_at,
    k.approved_at,
    k.sent_at,
    t.finished_at,
    t.reversed_at,
    e.finding,
    e.finding_reason,
    audit.person(e.found_by) AS found_by,
    e.found_at,
    t.state,
    k.send_state,
        CASE
            WHEN (e.finding IS NULL) THEN k.reason
            ELSE NULL::text
        END AS reason,
    k.own_break_glass,
    k.slack_channel,
    k.slack_message,
    ARRAY( SELECT ( SELECT NULLIF(regexp_replace(d.ref, '^.*/'::text, ''::text), ''::text) AS "nullif"
                   FROM ( SELECT x.person,
                            x.via,
                            x.ref,
                            x.seq
                           FROM public.decisions x
                          WHERE ((x.ticket_id = t.id) AND (x.verdict <> 'deny'::text))
                        UNION ALL
                         SELECT (g.approval ->> 'person'::text),
                            (g.approval ->> 'via'::text),
                            (g.approval ->> 'ref'::text),
                            (- g."position")
                           FROM jsonb_array_elements((t.grant_state -> 'approvals'::text)) WITH ORDINALITY g(approval, "position")
                          WHERE ((t.grant_state ->> 'id'::text) <> t.id)) d
                  WHERE ((d.person = a.person) AND (d.via = 'slack'::text))
                  ORDER BY d.seq DESC
                 LIMIT 1) AS "nullif"
           FROM unnest(k.approvers) a(person)) AS approver_slack_ids,
    k.requesters AS stored_requesters,
    k.approvers AS stored_approvers,
    e.found_by AS stored_found_by,
    ( SELECT NULLIF(concat_ws(', '::text,
                CASE
                    WHEN t.covered THEN
                    CASE
                        WHEN (t.grant_state ? 'run'::text) THEN 'run'::text
                        ELSE 'standing approval'::text
                    END
                    ELSE NULL::text
                END,
                CASE
                    WHEN bool_or(((t.plan -> 'excluded'::text) ? a.person)) THEN 'break glass on their own call'::text
                    WHEN (count(*) > 0) THEN 'break glass'::text
                    ELSE NULL::text
                END), ''::text) AS "nullif"
           FROM ( SELECT d.person,
                    d.verdict
                   FROM ( SELECT x.person,
                            x.verdict,
                            row_number() OVER (ORDER BY x.seq) AS "position"
                           FROM public.decisions x
                          WHERE (x.ticket_id = t.id)) d
                  WHERE ((NOT t.covered) AND ((t.lapses ->> (d."position")::text) IS NULL))
                UNION ALL
                 SELECT (g.approval ->> 'person'::text),
                    (g.approval ->> 'verdict'::text)
                   FROM jsonb_array_elements((t.grant_state -> 'approvals'::text)) g(approval)
                  WHERE t.covered) a
          WHERE (a.verdict = 'break_glass'::text)) AS approved_through,
    t.metadata,
    ( SELECT COALESCE(((v.data -> 'amendment'::text) ->> 'by'::text), ((v.data -> 'amendment'::text) ->> 'rule'::text)) AS "coalesce"
           FROM public.ticket_events v
          WHERE ((v.ticket_id = t.id) AND (v.type = 'ticket.tightened'::text))
          ORDER BY v.seq DESC
         LIMIT 1) AS tightened_by
   FROM ((( SELECT x.id,
            x.caller,
            x.state,
            x.created_at,
            x.finished_at,
            x.reported,
            x.grant_state,
            c.upstream,
            c.method,
            c.path,
            c.justification,
            c.plan,
            c.metadata,
            x.lapses,
            ((((x.grant_state ->> 'id'::text) <> x.id) AND (NOT (COALESCE(x.amended_plan, c.plan) ? 'reopened'::text))) IS TRUE) AS covered,
            NULL::timestamp with time zone AS reversed_at
           FROM (public.tickets x
             JOIN public.calls c ON ((c.ticket_id = x.id)))
          WHERE (NOT (x.id IN ( SELECT r.ticket
                   FROM public.reversals r)))
        UNION ALL
         SELECT x.id,
            x.caller,
            x.state,
            x.created_at,
            x.finished_at,
            x.reported,
            x.grant_state,
            c.upstream,
            c.method,
            c.path,
            c.justification,
            c.plan,
            c.metadata,
            x.lapses,
            ((((x.grant_state ->> 'id'::text) <> x.id) AND (NOT (COALESCE(x.amended_plan, c.plan) ? 'reopened'::text))) IS TRUE) AS covered,
            r.at
           FROM ((public.reversals r
             JOIN public.tickets x ON ((x.id = r.ticket)))
             JOIN public.calls c ON ((c.ticket_id = x.id)))) t
     LEFT JOIN LATERAL ( SELECT DISTINCT ON (effects.ticket) effects.ticket,
            effects.took_effect,
            effects.finding,
            effects.finding_reason,
            effects.found_by,
            effects.found_at
           FROM audit.effects
          WHERE (effects.ticket = t.id)) e ON ((e.ticket = t.id)))
     LEFT JOIN LATERAL ( SELECT DISTINCT ON (calls.ticket) calls.ticket,
            calls.caller,
            calls.upstream,
            calls.method,
            calls.path,
            calls.query,
            calls.rule,
            calls.state,
            calls.send_state,
            calls.may_have_been_made,
            calls.finding,
            calls.reason,
            calls.requesters,
            calls.approvers,
            calls.report,
            calls.created_at,
            calls.approved_at,
            calls.sent_at,
            calls.finished_at,
            calls.slack_channel,
            calls.slack_message,
            calls.own_break_glass
           FROM audit.calls
          WHERE (calls.ticket = t.id)) k ON ((k.ticket = t.id)));

COMMENT ON VIEW audit.records IS 'One row per ticket: its call, who asked, who approved, and what is known of its effect today.';

COMMENT ON COLUMN audit.records.ticket IS 'The ticket''s id.';

COMMENT ON COLUMN audit.records.caller IS 'The program that submitted the call.';

COMMENT ON COLUMN audit.records.upstream IS 'The API that the call is for.';

COMMENT ON COLUMN audit.records.method IS 'The HTTP method, or RUN for the command of a run.';

COMMENT ON COLUMN audit.records.path IS 'The path, without the query. A comparison with = uses an index.';

COMMENT ON COLUMN audit.records.query IS 'The query, as in audit.calls.';

COMMENT ON COLUMN audit.records.rule IS 'The rule that matched the call.';

COMMENT ON COLUMN audit.records.justification IS 'Why the caller asked; null if it gave no reason.';

COMMENT ON COLUMN audit.records.requesters IS 'The names of the caller''s owners, and of the person it acted for. They come from audit.person, and are not verified.';

COMMENT ON COLUMN audit.records.approvers IS 'The names of the people whose approval counts; empty if a rule allowed the call. They come from audit.person, and are not verified.';

COMMENT ON COLUMN audit.records.took_effect IS 'yes, no or unknown, as in the API; null until the ticket has ended.';

COMMENT ON COLUMN audit.records.report IS 'Every value of the rule''s report, with numbers as decimal strings; null if the rule has none.';

COMMENT ON COLUMN audit.records.created_at IS 'When the call was submitted.';

COMMENT ON COLUMN audit.records.approved_at IS 'When the last required approval was given; null if the call is not approved.';

COMMENT ON COLUMN audit.records.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record.';

COMMENT ON COLUMN audit.records.finished_at IS 'When the ticket ended; null if it has not. It never changes, and a range of it uses an index.';

COMMENT ON COLUMN audit.records.reversed_at IS 'When a finding changed took_effect from yes to no; null unless that finding is the newest. A range of it uses an index.';

COMMENT ON COLUMN audit.records.finding IS 'succeeded or failed, by the newest finding or by the resolution of an unknown outcome; otherwise null.';

COMMENT ON COLUMN audit.records.finding_reason IS 'How the operator knows, or what the late response was.';

COMMENT ON COLUMN audit.records.found_by IS 'The operator''s name, or Countersign for a late response. It comes from audit.person, and is not verified.';

COMMENT ON COLUMN audit.records.found_at IS 'When the finding was recorded.';

COMMENT ON COLUMN audit.records.state IS 'The ticket''s state. A finding does not change it, so use took_effect for totals.';

COMMENT ON COLUMN audit.records.send_state IS 'not_sent, sent or unknown, as in the API; null while the call waits for its first attempt.';

COMMENT ON COLUMN audit.records.reason IS 'Why the ticket ended; null if there is no reason, or if it has a finding.';

COMMENT ON COLUMN audit.records.own_break_glass IS 'Whether one of its requesters broke the glass on it, and that has not lapsed.';

COMMENT ON COLUMN audit.records.slack_channel IS 'The ID of the Slack conversation with its first card; null if it had none.';

COMMENT ON COLUMN audit.records.slack_message IS 'The ts of that card.';

COMMENT ON COLUMN audit.records.approver_slack_ids IS 'The member ID with which each approver decided, in the order of approvers; null for one who did not decide in Slack.';

COMMENT ON COLUMN audit.records.stored_requesters IS 'The requesters under the names that the events have signed.';

COMMENT ON COLUMN audit.records.stored_approvers IS 'The approvers under the names that the events have signed.';

COMMENT ON COLUMN audit.records.stored_found_by IS 'The operator under the name that the event has signed.';

COMMENT ON COLUMN audit.records.approved_through IS 'standing approval, run, break glass, or break glass on their own call, as in the spreadsheet; otherwise null.';

COMMENT ON COLUMN audit.records.metadata IS 'The caller''s own keys and values.';

COMMENT ON COLUMN audit.records.tightened_by IS 'The rule that last required more approvals after the submit; otherwise null.';

CREATE VIEW audit.tickets WITH (security_barrier='true') AS
 SELECT t.id AS ticket,
    t.caller,
    t.state,
    c.upstream,
    c.method,
    c.path,
    (p.plan ->> 'rule'::text) AS rule,
    c.justification,
    NULLIF(c.on_behalf_of, ''::text) AS on_behalf_of,
    c.metadata,
        CASE
            WHEN ((t.finished_at IS NULL) AND (t.approved_at IS NULL) AND (p.stages > 0)) THEN (t.stage + 1)
            ELSE NULL::integer
        END AS stage,
    p.stages,
    t.created_at,
    t.expires_at,
    t.approved_at,
        CASE
            WHEN (public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) <> 'not_sent'::text) THEN t.execution_started_at
            ELSE NULL::timestamp with time zone
        END AS sent_at,
    t.finished_at,
    (t.approved_at - t.created_at) AS approved_after,
    (t.finished_at - t.created_at) AS finished_after,
    (EXISTS ( SELECT
           FROM public.decisions d
          WHERE ((d.ticket_id = t.id) AND (d.verdict = 'break_glass'::text)))) AS glass_broken,
    t.refusals,
    (t.question ->> 'text'::text) AS question,
    (t.stalled ->> 'reason'::text) AS stalled,
    t.superseded_by,
    (t.problem ->> 'code'::text) AS problem,
    (t.problem ->> 'detail'::text) AS problem_detail,
        CASE
            WHEN ((t.callback_state = 'exhausted'::text) AND (EXISTS ( SELECT
               FROM public.deliveries d
              WHERE ((d.ticket_id = t.id) AND (d.seq = t.callback_seq) AND (d.state = 'delivered'::text))
             OFFSET 0))) THEN 'delivered'::text
            ELSE t.callback_state
        END AS callback,
    c.digest,
    (p.plan ->> 'policy_digest'::text) AS policy_digest
   FROM (public.tickets t
     JOIN public.calls c ON ((c.ticket_id = t.id))),
    LATERAL ( SELECT COALESCE(t.amended_plan, c.plan) AS plan,
            COALESCE(jsonb_array_length((COALESCE(t.amended_plan, c.plan) -> 'stages'::text)), 0) AS stages) p;

COMMENT ON VIEW audit.tickets IS 'One row per ticket: its call, its state and its timing.';

COMMENT ON COLUMN audit.tickets.ticket IS 'Its id. Ids sort by time: see audit.first_ticket.';

COMMENT ON COLUMN audit.tickets.caller IS 'The program that submitted the call.';

COMMENT ON COLUMN audit.tickets.state IS 'pending, needs_info, approved, executing, succeeded, failed, outcome_unknown, denied, expired or cancelled.';

COMMENT ON COLUMN audit.tickets.upstream IS 'The API that the call is for.';

COMMENT ON COLUMN audit.tickets.method IS 'Its HTTP method.';

COMMENT ON COLUMN audit.tickets.path IS 'Its path, without the query, which may hold secrets.';

COMMENT ON COLUMN audit.tickets.rule IS 'The rule that matched the call.';

COMMENT ON COLUMN audit.tickets.justification IS 'The reason that the caller gave.';

COMMENT ON COLUMN audit.tickets.on_behalf_of IS 'The person that the caller says it acts for; null if there is none.';

COMMENT ON COLUMN audit.tickets.metadata IS 'The labels that the caller gave.';

COMMENT ON COLUMN audit.tickets.stage IS 'The current stage, from 1; null once the ticket is decided.';

COMMENT ON COLUMN audit.tickets.stages IS 'The number of its stages.';

COMMENT ON COLUMN audit.tickets.created_at IS 'When it was submitted.';

COMMENT ON COLUMN audit.tickets.expires_at IS 'The deadline for its approval.';

COMMENT ON COLUMN audit.tickets.approved_at IS 'When the last required approval was given; null if it is not approved.';

COMMENT ON COLUMN audit.tickets.sent_at IS 'When the last attempt began; null if the call never left, or if a restore lost that record. audit.calls.send_state says which.';

COMMENT ON COLUMN audit.tickets.finished_at IS 'When it ended; null if it has not.';

COMMENT ON COLUMN audit.tickets.approved_after IS 'From submit to approval.';

COMMENT ON COLUMN audit.tickets.finished_after IS 'From submit to the end.';

COMMENT ON COLUMN audit.tickets.glass_broken IS 'Whether a person bypassed the approvers with break glass.';

COMMENT ON COLUMN audit.tickets.refusals IS 'How many actions on it were refused; see ticket.refused in audit.timeline.';

COMMENT ON COLUMN audit.tickets.question IS 'The last question to the requester; null: none.';

COMMENT ON COLUMN audit.tickets.stalled IS 'Why the available approvers cannot complete it; null if they can.';

COMMENT ON COLUMN audit.tickets.superseded_by IS 'The ticket that replaced it; null if there is none.';

COMMENT ON COLUMN audit.tickets.problem IS 'The code of the reason why it ended without success; null otherwise.';

COMMENT ON COLUMN audit.tickets.problem_detail IS 'That reason as a sentence.';

COMMENT ON COLUMN audit.tickets.callback IS 'The state of its callback: none, pending, delivered or exhausted.';

COMMENT ON COLUMN audit.tickets.digest IS 'Digest of the call as it was approved and sent, headers and body included.';

COMMENT ON COLUMN audit.tickets.policy_digest IS 'SHA-256 of the configuration that had the rule.';

CREATE VIEW audit.timeline WITH (security_barrier='true') AS
 SELECT e.at,
    e.ticket_id AS ticket,
    e.ticket_id AS stream,
    e.seq AS sequence,
    e.type AS event,
    e.actor_kind AS who_kind,
    NULLIF(e.actor_name, ''::text) AS who,
    e.actor_via AS via,
    e.state,
    ((COALESCE((parsed.data ->> 'stage'::text),
        CASE e.type
            WHEN 'ticket.decided'::text THEN ((parsed.data -> 'decision'::text) ->> 'stage'::text)
            ELSE NULL::text
        END))::integer + 1) AS stage,
    ((parsed.data -> 'refusal'::text) ->> 'code'::text) AS refusal,
    COALESCE(((parsed.data -> 'decision'::text) ->> 'comment'::text), ((parsed.data -> 'refusal'::text) ->> 'message'::text), ((parsed.data -> 'question'::text) ->> 'answer'::text), ((parsed.data -> 'question'::text) ->> 'text'::text), ((parsed.data -> 'problem'::text) ->> 'detail'::text), (parsed.data ->> 'reason'::text), ((parsed.data -> 'created'::text) ->> 'justification'::text)) AS said,
    t.caller,
    c.upstream,
    encode(e.hash, 'hex'::text) AS hash,
        CASE
            WHEN (jsonb_typeof((parsed.data -> 'asked'::text)) = 'array'::text) THEN ARRAY( SELECT jsonb_array_elements_text((parsed.data -> 'asked'::text)) AS jsonb_array_elements_text)
            ELSE NULL::text[]
        END AS asked
   FROM ((public.ticket_events e
     JOIN public.tickets t ON ((t.id = e.ticket_id)))
     JOIN public.calls c ON ((c.ticket_id = e.ticket_id))),
    LATERAL ( SELECT e.data
         OFFSET 0) parsed
UNION ALL
 SELECT s.at,
    "substring"(s.stream, '^ticket/(tkt_[0-9a-z]{26})$'::text) AS ticket,
    s.stream,
    s.seq AS sequence,
    s.type AS event,
    s.actor_kind AS who_kind,
    NULLIF(s.actor_name, ''::text) AS who,
    s.actor_via AS via,
    NULL::text AS state,
    NULL::integer AS stage,
    NULL::text AS refusal,
    COALESCE((s.data ->> 'reason'::text), (s.data ->> 'error'::text)) AS said,
    NULL::text AS caller,
    NULL::text AS upstream,
    encode(s.hash, 'hex'::text) AS hash,
    NULL::text[] AS asked
   FROM public.service_events s
  WHERE (s.seq IS NOT NULL);

COMMENT ON VIEW audit.timeline IS 'Every event of every ticket, and the service''s own events, such as a new configuration.';

COMMENT ON COLUMN audit.timeline.at IS 'When it happened.';

COMMENT ON COLUMN audit.timeline.ticket IS 'The ticket that it is about; null: none.';

COMMENT ON COLUMN audit.timeline.stream IS 'What it belongs to: the ticket, or one of the service''s own streams, such as config.';

COMMENT ON COLUMN audit.timeline.sequence IS 'Its number in the stream, from 1 and without gaps.';

COMMENT ON COLUMN audit.timeline.event IS 'What happened, such as ticket.denied.';

COMMENT ON COLUMN audit.timeline.who_kind IS 'The kind of actor: caller, person, stranger, policy, timer or worker.';

COMMENT ON COLUMN audit.timeline.who IS 'The actor''s name.';

COMMENT ON COLUMN audit.timeline.via IS 'The channel, such as api, slack, job or cli.';

COMMENT ON COLUMN audit.timeline.state IS 'The state of the ticket afterwards.';

COMMENT ON COLUMN audit.timeline.stage IS 'The stage that it is about, from 1; null: none.';

COMMENT ON COLUMN audit.timeline.refusal IS 'The code of the reason why the action was refused; null if it was not.';

COMMENT ON COLUMN audit.timeline.said IS 'The event''s comment, question, answer, reason or justification.';

COMMENT ON COLUMN audit.timeline.caller IS 'The ticket''s caller.';

COMMENT ON COLUMN audit.timeline.upstream IS 'The API that its call is for.';

COMMENT ON COLUMN audit.timeline.hash IS 'The hash by which the next event refers to it. An export has the same.';

COMMENT ON COLUMN audit.timeline.asked IS 'The people whom an escalation, a delegation or a change of the approvers asked; otherwise null.';

CREATE VIEW audit_export.access AS
 SELECT (SESSION_USER)::text AS login,
    (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))) AS limited;

CREATE VIEW public.access_events AS
 SELECT b.stream,
    b.seq,
    'access.recorded'::text AS type,
    b.at,
    'worker'::text AS actor_kind,
    ''::text AS actor_name,
    'proxy'::text AS actor_via,
    ''::text AS actor_ref,
    b.data,
    ((((((((((((((((((((((int8send((26)::bigint) || '\x636f756e7465727369676e2d61756469742d6576656e742f7632'::bytea) || int8send((octet_length(textsend(b.key_id)))::bigint)) || textsend(b.key_id)) || int8send((octet_length(b.stream))::bigint)) || textsend(b.stream)) || int8send((8)::bigint)) || int8send(b.seq)) || int8send((32)::bigint)) || b.prev_hash) || int8send((15)::bigint)) || '\x6163636573732e7265636f72646564'::bytea) || int8send((8)::bigint)) || int8send(
        CASE
            WHEN isfinite(b.at) THEN ((EXTRACT(epoch FROM b.at) * (1000000)::numeric))::bigint
            ELSE (0)::bigint
        END)) || int8send((6)::bigint)) || '\x776f726b6572'::bytea) || int8send((0)::bigint)) || int8send((5)::bigint)) || '\x70726f7879'::bytea) || int8send((0)::bigint)) || int8send((0)::bigint)) || int8send((octet_length(textsend(b.data)))::bigint)) || textsend(b.data)) AS canon,
    b.prev_hash,
    b.hash,
    b.key_id,
    b.signature
   FROM ( SELECT access_batches.seq,
            access_batches.at,
            access_batches.stream,
            access_batches.key_id,
            access_batches.prev_hash,
            access_batches.hash,
            access_batches.signature,
            access_batches.results,
            access_batches.calls,
            (((('{"calls":'::text || (access_batches.calls)::text) || ',"results":'::text) || (access_batches.results)::text) || '}'::text) AS data
           FROM public.access_batches) b
  WHERE (b.stream >= ( SELECT f.stream
           FROM public.first_access_stream f));

COMMENT ON VIEW public.access_events IS 'The access batches that retention keeps, with the columns of service_events.';

CREATE VIEW audit_export.access_events WITH (security_barrier='true') AS
 SELECT access_events.stream,
    access_events.seq,
    access_events.type,
    access_events.at,
    access_events.actor_kind,
    access_events.actor_name,
    access_events.actor_via,
    access_events.actor_ref,
    access_events.data,
    access_events.canon,
    access_events.prev_hash,
    access_events.hash,
    access_events.key_id,
    access_events.signature
   FROM public.access_events
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_checkpoints (
    size bigint NOT NULL,
    prev_size bigint NOT NULL,
    root bytea NOT NULL,
    note text NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT audit_checkpoints_check CHECK (((prev_size >= 0) AND (prev_size < size))),
    CONSTRAINT audit_checkpoints_root_check CHECK ((octet_length(root) = 32)),
    CONSTRAINT audit_checkpoints_size_check CHECK ((size >= 1))
);

COMMENT ON TABLE public.audit_checkpoints IS 'The signed states of the log. Each names its predecessor, so the history cannot fork.';

CREATE VIEW audit_export.audit_checkpoints WITH (security_barrier='true') AS
 SELECT audit_checkpoints.size,
    audit_checkpoints.prev_size,
    audit_checkpoints.root,
    audit_checkpoints.note,
    audit_checkpoints.at
   FROM public.audit_checkpoints
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_continuations (
    origin text NOT NULL COLLATE pg_catalog."C",
    note text NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

COMMENT ON TABLE public.audit_continuations IS 'Where the log continued under a new name after contradicting a published checkpoint: who acknowledged it, why, and its last signed state.';

CREATE VIEW audit_export.audit_continuations WITH (security_barrier='true') AS
 SELECT audit_continuations.origin,
    audit_continuations.note
   FROM public.audit_continuations
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_keys (
    key_id text NOT NULL,
    public text NOT NULL,
    certificate text NOT NULL,
    certified_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

COMMENT ON TABLE public.audit_keys IS 'The keys that may sign events, each certified by the key that signs checkpoints.';

CREATE VIEW audit_export.audit_keys WITH (security_barrier='true') AS
 SELECT audit_keys.key_id,
    audit_keys.certificate
   FROM public.audit_keys
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_leaves (
    leaf_index bigint NOT NULL,
    stream text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    hash bytea NOT NULL,
    CONSTRAINT audit_leaves_hash_check CHECK ((octet_length(hash) = 32)),
    CONSTRAINT audit_leaves_leaf_index_check CHECK ((leaf_index >= 0))
)
WITH (autovacuum_vacuum_scale_factor='0.01');

COMMENT ON TABLE public.audit_leaves IS 'The Merkle log: the event at each index. It has no gaps and never changes.';

CREATE VIEW audit_export.audit_leaves WITH (security_barrier='true') AS
 SELECT audit_leaves.leaf_index,
    audit_leaves.stream,
    audit_leaves.seq,
    audit_leaves.hash
   FROM public.audit_leaves
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_pending (
    id bigint NOT NULL,
    stream text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000', autovacuum_analyze_scale_factor='0', autovacuum_analyze_threshold='50000');

COMMENT ON TABLE public.audit_pending IS 'Events that are not in the Merkle log yet. A trigger adds them in the transaction that writes them.';

CREATE VIEW audit_export.audit_pending WITH (security_barrier='true') AS
 SELECT audit_pending.stream
   FROM public.audit_pending
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.audit_tiles (
    level integer NOT NULL,
    n bigint NOT NULL,
    hashes bytea NOT NULL,
    CONSTRAINT audit_tiles_hashes_check CHECK ((((octet_length(hashes) >= 32) AND (octet_length(hashes) <= 8192)) AND ((octet_length(hashes) % 32) = 0))),
    CONSTRAINT audit_tiles_level_check CHECK (((level >= 0) AND (level <= 7))),
    CONSTRAINT audit_tiles_n_check CHECK ((n >= 0))
)
WITH (fillfactor='70');
ALTER TABLE ONLY public.audit_tiles ALTER COLUMN hashes SET STORAGE EXTERNAL;

COMMENT ON TABLE public.audit_tiles IS 'The log''s hash tree in tiles of 256 (C2SP tlog-tiles). A tile only grows at its end.';

CREATE VIEW audit_export.audit_tiles WITH (security_barrier='true') AS
 SELECT audit_tiles.level,
    audit_tiles.n,
    audit_tiles.hashes
   FROM public.audit_tiles
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.budget_uses (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    caller text NOT NULL,
    rule text NOT NULL,
    counts text NOT NULL,
    at timestamp with time zone NOT NULL,
    amount numeric NOT NULL,
    total numeric NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    withdrawn boolean DEFAULT false NOT NULL,
    CONSTRAINT budget_uses_amount_check CHECK ((amount >= (0)::numeric)),
    CONSTRAINT budget_uses_check CHECK ((total >= amount)),
    CONSTRAINT budget_uses_counts_check CHECK ((counts = ANY (ARRAY['sum'::text, 'calls'::text])))
);

COMMENT ON TABLE public.budget_uses IS 'Calls that a rule allowed within its budget. total is the running total of the caller and rule. A row is deleted a day after its window has passed.';

COMMENT ON COLUMN public.budget_uses.withdrawn IS 'The call could not be sent while its request waited. Its amount stays in the running totals, but counts in no window.';

CREATE VIEW audit_export.budget_uses WITH (security_barrier='true') AS
 SELECT budget_uses.ticket_id,
    budget_uses.caller,
    budget_uses.rule,
    budget_uses.counts,
    budget_uses.at,
    budget_uses.amount,
    budget_uses.total,
    budget_uses.expires_at
   FROM public.budget_uses
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.calls WITH (security_barrier='true') AS
 SELECT calls.ticket_id,
    calls.digest,
    calls.plan
   FROM public.calls
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.decisions WITH (security_barrier='true') AS
 SELECT decisions.ticket_id,
    decisions.seq,
    decisions.grant_terms
   FROM public.decisions
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.retentions WITH (security_barrier='true') AS
 SELECT retentions.before
   FROM public.retentions
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.service_events WITH (security_barrier='true') AS
 SELECT service_events.stream,
    service_events.seq,
    service_events.type,
    service_events.at,
    service_events.actor_kind,
    service_events.actor_name,
    service_events.actor_via,
    service_events.actor_ref,
    service_events.data,
    service_events.canon,
    service_events.prev_hash,
    service_events.hash,
    service_events.key_id,
    service_events.signature
   FROM public.service_events
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.ticket_events WITH (security_barrier='true') AS
 SELECT ticket_events.ticket_id,
    ticket_events.seq,
    ticket_events.type,
    ticket_events.at,
    ticket_events.actor_kind,
    ticket_events.actor_name,
    ticket_events.actor_via,
    ticket_events.actor_ref,
    ticket_events.state,
    ticket_events.data,
    ticket_events.data_text,
    ticket_events.canon,
    ticket_events.prev_hash,
    ticket_events.hash,
    ticket_events.key_id,
    ticket_events.signature
   FROM public.ticket_events
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.ticket_keys (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    key bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

COMMENT ON TABLE public.ticket_keys IS 'Each ticket''s data key, encrypted with the keyset, which is not in the database. Deleting the row makes the ticket''s data unreadable for good.';

CREATE VIEW audit_export.ticket_keys WITH (security_barrier='true') AS
 SELECT ticket_keys.ticket_id
   FROM public.ticket_keys
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE VIEW audit_export.tickets WITH (security_barrier='true') AS
 SELECT tickets.id,
    tickets.version,
    tickets.state,
    tickets.head_hash,
    tickets.amended_plan,
    tickets.grant_state
   FROM public.tickets
  WHERE (NOT (EXISTS ( SELECT
           FROM public.auditor_limits
          WHERE (auditor_limits.login = SESSION_USER))));

CREATE TABLE public.abandoned_calls (
    ticket_id text NOT NULL COLLATE pg_catalog."C"
);

COMMENT ON TABLE public.abandoned_calls IS 'Unfinished calls that release 0.12.0 had tied to a request, or that a retry had overtaken. Only a worker can sign their cancellation, which it does before it sends any call.';

CREATE TABLE public.absences (
    id text NOT NULL,
    first_day date NOT NULL,
    last_day date NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    seal bytea,
    CONSTRAINT absences_id_check CHECK ((id ~~ 'slack:_%'::text))
);

COMMENT ON TABLE public.absences IS 'The absence that each person has entered in Slack. The configuration names the delegate.';

COMMENT ON COLUMN public.absences.id IS 'The stored name of the person''s Slack account.';

COMMENT ON COLUMN public.absences.seal IS 'Made with the keyset. It binds the row to the latest event of the stream absence/<id>.';

CREATE TABLE public.access_slots (
    id uuid NOT NULL,
    worker text NOT NULL,
    upstream text NOT NULL,
    caller text NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000');

COMMENT ON TABLE public.access_slots IS 'Running calls without a ticket that count against a concurrency limit. The slots of a dead worker are deleted with it.';

CREATE TABLE public.account_register (
    one boolean DEFAULT true NOT NULL,
    sealed bytea NOT NULL,
    CONSTRAINT account_register_one_check CHECK (one)
);

COMMENT ON TABLE public.account_register IS 'Which accounts have stood under which name, and since when. It has one row.';

COMMENT ON COLUMN public.account_register.sealed IS 'JSON, encrypted with the keyset and bound to the latest event of the stream register.';

CREATE TABLE public.announced_calls (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    handle text NOT NULL,
    series text,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

COMMENT ON TABLE public.announced_calls IS 'The calls that a rule has announced. One message names the first of its calls, and counts the others.';

COMMENT ON COLUMN public.announced_calls.handle IS 'The card of the message.';

COMMENT ON COLUMN public.announced_calls.series IS 'Set on the first call of a message: a hash of the rule, the caller and the channel.';

ALTER TABLE public.audit_pending ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.audit_pending_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.audit_publications (
    sink text NOT NULL,
    size bigint NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    error text DEFAULT ''::text NOT NULL
);

COMMENT ON TABLE public.audit_publications IS 'The last checkpoint that was published to each outside destination.';

CREATE TABLE public.audit_status (
    part text NOT NULL,
    red_since timestamp with time zone,
    reason text DEFAULT ''::text NOT NULL,
    held boolean DEFAULT false NOT NULL,
    passed_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    timeline text DEFAULT ''::text NOT NULL,
    held_since timestamp with time zone,
    CONSTRAINT audit_status_part_check CHECK ((part = ANY (ARRAY['integrator'::text, 'signer'::text]))),
    CONSTRAINT held_while_red CHECK (((NOT held) OR (red_since IS NOT NULL))),
    CONSTRAINT red_for_a_reason CHECK (((red_since IS NULL) = (reason = ''::text)))
);

COMMENT ON TABLE public.audit_status IS 'The log''s health as the integrator last saw it. Red means that it has stopped and needs an operator.';

COMMENT ON COLUMN public.audit_status.held IS 'The log contradicts a published checkpoint. No checkpoint is signed and no call is sent until an operator acknowledges that.';

COMMENT ON COLUMN public.audit_status.passed_at IS 'When the last complete check found no fault.';

COMMENT ON COLUMN public.audit_status.timeline IS 'The server timeline on which the log was last checked. No call is sent on another one.';

COMMENT ON COLUMN public.audit_status.held_since IS 'When the log last contradicted a published checkpoint. Calls approved before that are not sent, because they may have been sent without a trace here.';

CREATE TABLE public.audit_streams (
    stream text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    hash bytea NOT NULL,
    CONSTRAINT audit_streams_hash_check CHECK ((octet_length(hash) = 32)),
    CONSTRAINT audit_streams_seq_check CHECK ((seq >= 0)),
    CONSTRAINT audit_streams_stream_check CHECK ((((length(stream) >= 1) AND (length(stream) <= 200)) AND (stream !~~ 'tkt\_%'::text)))
);

COMMENT ON TABLE public.audit_streams IS 'The last event of each service stream. The row is locked while an event is added.';

CREATE TABLE public.call_delays (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    approved_at timestamp with time zone NOT NULL,
    epoch bigint NOT NULL,
    reason text NOT NULL,
    announce_at timestamp with time zone
);

COMMENT ON TABLE public.call_delays IS 'Why a worker last could not start a call. A row holds while its ticket has the same approved_at and epoch.';

COMMENT ON COLUMN public.call_delays.announce_at IS 'When to redraw the ticket''s cards; null once that is done. A short wait causes no redraw.';

CREATE TABLE public.call_failures (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    approved_at timestamp with time zone NOT NULL,
    first_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    last_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    outlasts boolean DEFAULT true NOT NULL
);

COMMENT ON TABLE public.call_failures IS 'When the upstream of a waiting call failed for it. A row holds while its ticket is unfinished and has the same approved_at.';

COMMENT ON COLUMN public.call_failures.outlasts IS 'Whether the call waits for the end of an outage. An allowed call waits only for a circuit breaker or a retry. True in rows that an older release wrote.';

CREATE TABLE public.call_order (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    upstream text NOT NULL,
    lane text,
    ready_at timestamp with time zone NOT NULL,
    due_at timestamp with time zone
);

COMMENT ON TABLE public.call_order IS 'An index of the unfinished calls that people approved singly or in a batch. A row whose ticket has moved on has no effect.';

COMMENT ON COLUMN public.call_order.lane IS 'The queue of the calls with the same upstream, path and query, in any spelling; null unless the method is PUT, PATCH or DELETE.';

COMMENT ON COLUMN public.call_order.ready_at IS 'The call''s place in the order: when it was approved, or its scheduled time.';

COMMENT ON COLUMN public.call_order.due_at IS 'The earliest time of its next attempt; null for at once.';

CREATE TABLE public.callback_bodies (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    sealed bytea NOT NULL
)
WITH (toast_tuple_target='8160');

COMMENT ON TABLE public.callback_bodies IS 'The bytes that every attempt of a delivery sends and signs, compressed and then encrypted.';

CREATE TABLE public.callback_endpoints (
    id text NOT NULL COLLATE pg_catalog."C",
    caller text NOT NULL,
    origin text NOT NULL,
    probe_url text DEFAULT ''::text NOT NULL,
    verification text DEFAULT 'unverified'::text NOT NULL,
    verified_at timestamp with time zone,
    verified_how text DEFAULT ''::text NOT NULL,
    verify_tries integer DEFAULT 0 NOT NULL,
    verify_due_at timestamp with time zone,
    verify_asked_at timestamp with time zone,
    verify_error text DEFAULT ''::text NOT NULL,
    allowed_rate integer,
    disabled_at timestamp with time zone,
    disabled_by text DEFAULT ''::text NOT NULL,
    disabled_why text DEFAULT ''::text NOT NULL,
    held_until timestamp with time zone,
    health jsonb DEFAULT '{}'::jsonb NOT NULL,
    failing_since timestamp with time zone,
    failures integer DEFAULT 0 NOT NULL,
    succeeded_at timestamp with time zone,
    failed_at timestamp with time zone,
    alerted_at timestamp with time zone,
    dead_letter_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT callback_endpoints_allowed_rate_check CHECK ((allowed_rate > 0)),
    CONSTRAINT callback_endpoints_id_check CHECK ((id ~ '^end_[0-9a-hjkmnp-tv-z]{26}$'::text)),
    CONSTRAINT callback_endpoints_verification_check CHECK ((verification = ANY (ARRAY['unverified'::text, 'verified'::text, 'waived'::text]))),
    CONSTRAINT callback_endpoints_verified_how_check CHECK ((verified_how = ANY (ARRAY[''::text, 'challenge'::text, 'cloudevents'::text]))),
    CONSTRAINT disabled_for_a_reason CHECK (((disabled_at IS NULL) = (disabled_why = ''::text))),
    CONSTRAINT verified_has_its_hour CHECK (((verification = 'verified'::text) = (verified_at IS NOT NULL)))
);

COMMENT ON TABLE public.callback_endpoints IS 'One caller''s callback origin and its health. Rows are never deleted. An endpoint that is no longer configured gets no callbacks.';

COMMENT ON COLUMN public.callback_endpoints.probe_url IS 'Where the verification challenge goes: the configured URL, or else the first one that a submit named.';

COMMENT ON COLUMN public.callback_endpoints.verify_due_at IS 'The time of the next automatic verification; null if none is due.';

COMMENT ON COLUMN public.callback_endpoints.verify_asked_at IS 'The time of the last failed verification; null if there was none.';

COMMENT ON COLUMN public.callback_endpoints.allowed_rate IS 'The messages per minute that the endpoint allows; null if it set no limit.';

COMMENT ON COLUMN public.callback_endpoints.held_until IS 'The endpoint asked for a pause until this time.';

COMMENT ON COLUMN public.callback_endpoints.health IS 'The state of its circuit breaker and token bucket.';

COMMENT ON COLUMN public.callback_endpoints.failing_since IS 'When the current run of failures began; null if the last attempt succeeded.';

COMMENT ON COLUMN public.callback_endpoints.alerted_at IS 'When the last alert about it was sent.';

COMMENT ON COLUMN public.callback_endpoints.dead_letter_at IS 'When the first abandoned delivery without an alert was abandoned; null if there is none.';

CREATE TABLE public.card_copies (
    handle text NOT NULL,
    channel text NOT NULL,
    ts text NOT NULL,
    shown bigint DEFAULT 0 NOT NULL,
    desired bigint DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    lease_until timestamp with time zone,
    frozen text DEFAULT ''::text NOT NULL,
    found_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT card_copies_channel_check CHECK ((channel <> ''::text)),
    CONSTRAINT card_copies_ts_check CHECK ((ts <> ''::text))
);

COMMENT ON TABLE public.card_copies IS 'Duplicates of a card''s message, posted after Slack''s first response was lost. They are found when a user presses one of their buttons.';

CREATE TABLE public.cards (
    handle text NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    stage integer NOT NULL,
    channel text NOT NULL,
    digest text NOT NULL,
    posted_to text DEFAULT ''::text NOT NULL,
    ts text DEFAULT ''::text NOT NULL,
    shown bigint DEFAULT 0 NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    kind text DEFAULT 'card'::text NOT NULL,
    slack_user text DEFAULT ''::text NOT NULL,
    desired bigint DEFAULT 0 NOT NULL,
    rendered text DEFAULT ''::text NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    lease_until timestamp with time zone,
    frozen text DEFAULT ''::text NOT NULL,
    batch text DEFAULT ''::text NOT NULL,
    batch_key text DEFAULT ''::text NOT NULL,
    facts text DEFAULT ''::text NOT NULL,
    CONSTRAINT cards_digest_check CHECK (((octet_length(digest) = 64) AND (encode(decode(digest, 'hex'::text), 'hex'::text) = digest))),
    CONSTRAINT cards_handle_check CHECK ((handle ~ '^h_[0-9a-f]{32}$'::text)),
    CONSTRAINT cards_rendered_check CHECK (((octet_length(rendered) = ANY (ARRAY[0, 64])) AND (encode(decode(rendered, 'hex'::text), 'hex'::text) = rendered)))
);

COMMENT ON TABLE public.cards IS 'Where a ticket is shown in Slack. Buttons carry the handle and nothing else.';

COMMENT ON COLUMN public.cards.channel IS 'Its destination: a conversation or a Slack user id. For a card that is not a message, a word that identifies it.';

COMMENT ON COLUMN public.cards.kind IS 'card: a stage, for its approvers. answer: a question, for the requester. personal: one person''s view, on the Home tab or from a command. announcement: see announced_calls.';

COMMENT ON COLUMN public.cards.slack_user IS 'The only user who may press its buttons; empty if any approver may.';

COMMENT ON COLUMN public.cards.desired IS 'The ticket version that it should show. shown is lower while an update is pending.';

COMMENT ON COLUMN public.cards.rendered IS 'SHA-256 of what it shows, which is in slack_renderings while the card can be decided.';

COMMENT ON COLUMN public.cards.frozen IS 'Why it can never be updated again; empty: it can.';

COMMENT ON COLUMN public.cards.batch IS 'The handle of the card whose message this card shares with others, or empty. The first card of a batch names itself.';

COMMENT ON COLUMN public.cards.batch_key IS 'Set on the first card of a batch while more may join: a hash of the caller, rule, stage and destination.';

COMMENT ON COLUMN public.cards.facts IS 'JSON: whom the card mentions and what it warns of, with the hash of that rendering. It is outdated if rendered has another hash.';

CREATE TABLE public.config_fingerprint_key (
    one boolean DEFAULT true NOT NULL,
    sealed bytea NOT NULL,
    CONSTRAINT config_fingerprint_key_one_check CHECK (one)
);

COMMENT ON TABLE public.config_fingerprint_key IS 'One row with the key of the fingerprints in config_versions, encrypted with the keyset.';

CREATE TABLE public.console_sessions (
    id text NOT NULL,
    token_hash bytea NOT NULL,
    person text NOT NULL,
    how text NOT NULL,
    issuer text DEFAULT ''::text NOT NULL,
    subject text DEFAULT ''::text NOT NULL,
    email text DEFAULT ''::text NOT NULL,
    address text DEFAULT ''::text NOT NULL,
    browser text DEFAULT ''::text NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    seen_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    ended_why text DEFAULT ''::text NOT NULL,
    claimed text[] DEFAULT '{}'::text[] NOT NULL,
    CONSTRAINT console_sessions_how_check CHECK ((how = ANY (ARRAY['login'::text, 'dev'::text]))),
    CONSTRAINT console_sessions_id_check CHECK ((id ~ '^ses_[0-9a-f]{32}$'::text)),
    CONSTRAINT console_sessions_person_check CHECK ((person <> ''::text)),
    CONSTRAINT console_sessions_token_hash_check CHECK ((octet_length(token_hash) = 32)),
    CONSTRAINT ended_for_a_reason CHECK (((ended_at IS NULL) = (ended_why = ''::text))),
    CONSTRAINT login_is_somebodys CHECK (((how = 'login'::text) = ((issuer <> ''::text) AND (subject <> ''::text))))
);

COMMENT ON TABLE public.console_sessions IS 'Current and recent console sessions. service_events keeps their history.';

COMMENT ON COLUMN public.console_sessions.token_hash IS 'SHA-256 of the session token, which only the browser has.';

COMMENT ON COLUMN public.console_sessions.how IS 'login: through an identity provider, which supplied issuer, subject and email. dev: chosen from the demo''s list.';

COMMENT ON COLUMN public.console_sessions.seen_at IS 'When it was last used, to the minute.';

COMMENT ON COLUMN public.console_sessions.claimed IS 'Values of the claims of the login that the configuration gives roles for.';

CREATE TABLE public.encryption_keys (
    prefix bytea NOT NULL,
    sealed bytea NOT NULL,
    used_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    reached text DEFAULT ''::text NOT NULL,
    rewrapped bigint DEFAULT 0 NOT NULL,
    kept boolean DEFAULT false NOT NULL,
    CONSTRAINT encryption_keys_check CHECK ((SUBSTRING(sealed FROM 1 FOR 5) = prefix)),
    CONSTRAINT encryption_keys_prefix_check CHECK ((octet_length(prefix) = 5))
);

COMMENT ON TABLE public.encryption_keys IS 'The keyset''s keys that may still encrypt stored data. A process that lacks one fails before it takes work that it cannot read.';

COMMENT ON COLUMN public.encryption_keys.prefix IS 'The prefix of every ciphertext of this key.';

COMMENT ON COLUMN public.encryption_keys.sealed IS 'A known text, encrypted with this key.';

COMMENT ON COLUMN public.encryption_keys.used_at IS 'When a process last reported that it encrypts with this key.';

COMMENT ON COLUMN public.encryption_keys.reached IS 'During a re-encryption with this key: the last ticket that was handled.';

COMMENT ON COLUMN public.encryption_keys.rewrapped IS 'How many ticket keys were re-encrypted with this key.';

COMMENT ON COLUMN public.encryption_keys.kept IS 'True if the key is still needed after re-encryption. Results from before tickets had their own keys stay encrypted with it.';

CREATE TABLE public.held_requests (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    request_id text NOT NULL COLLATE pg_catalog."C",
    expires_at timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.held_requests IS 'Requests that wait for an approval, and whose process will send the call to stream its response. A row only delays the workers by a few seconds.';

CREATE TABLE public.idempotency_keys (
    caller text NOT NULL,
    route text NOT NULL,
    key text NOT NULL,
    fingerprint bytea NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT idempotency_keys_fingerprint_check CHECK ((octet_length(fingerprint) = 32)),
    CONSTRAINT idempotency_keys_key_check CHECK (((length(key) >= 1) AND (length(key) <= 255)))
);

COMMENT ON TABLE public.idempotency_keys IS 'The ticket that a caller''s Idempotency-Key opened.';

CREATE TABLE public.incidents (
    id uuid NOT NULL,
    kind text NOT NULL,
    subject text NOT NULL,
    since timestamp with time zone NOT NULL,
    count integer NOT NULL,
    detail text NOT NULL,
    channels text[] DEFAULT '{}'::text[] NOT NULL,
    missing_since timestamp with time zone,
    ended_at timestamp with time zone,
    latest jsonb DEFAULT '{}'::jsonb NOT NULL,
    told_at timestamp with time zone
);

COMMENT ON TABLE public.incidents IS 'The incidents that were announced, as they were then. Only the announcements depend on it; the list itself is computed.';

COMMENT ON COLUMN public.incidents.channels IS 'The Slack channels that hear of it.';

COMMENT ON COLUMN public.incidents.missing_since IS 'Since when the list has not had it. It ends if that lasts.';

COMMENT ON COLUMN public.incidents.latest IS 'The incident as its latest message describes it.';

COMMENT ON COLUMN public.incidents.told_at IS 'When that message was queued.';

CREATE TABLE public.instance_secrets (
    name text NOT NULL,
    value bytea NOT NULL,
    CONSTRAINT instance_secrets_value_check CHECK ((octet_length(value) = 32))
);

COMMENT ON TABLE public.instance_secrets IS 'Random keys shared by all processes, for values that give no authority, such as page tokens.';

CREATE TABLE public.key_uses (
    key_id bytea NOT NULL,
    used_at timestamp with time zone NOT NULL,
    CONSTRAINT key_uses_key_id_check CHECK ((octet_length(key_id) = 16))
);

COMMENT ON TABLE public.key_uses IS 'When each API key of a caller was last accepted. Operators read it, and nothing depends on it.';

COMMENT ON COLUMN public.key_uses.key_id IS 'The first half of the SHA-256 of the key.';

CREATE TABLE public.lane_waiting (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    lane text NOT NULL,
    caller text NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.lane_waiting IS 'Approved calls that wait for a limit. It only says which tickets to wake, so an extra or missing row does no harm.';

COMMENT ON COLUMN public.lane_waiting.lane IS 'The limit that the call waits for.';

COMMENT ON COLUMN public.lane_waiting.since IS 'When the ticket was approved.';

COMMENT ON COLUMN public.lane_waiting.until IS 'The call''s deadline. The ticket is woken then, even if the limit is still reached.';

CREATE TABLE public.passkey_ceremonies (
    id text NOT NULL,
    session_id text NOT NULL,
    data jsonb NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT passkey_ceremonies_id_check CHECK ((id ~ '^cer_[0-9a-f]{32}$'::text))
);

COMMENT ON TABLE public.passkey_ceremonies IS 'Challenges that wait for a signature. Each is used once, by the session that requested it.';

CREATE TABLE public.passkeys (
    id text NOT NULL,
    person text NOT NULL,
    label text NOT NULL,
    credential_id bytea NOT NULL,
    credential jsonb NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    confirmed_at timestamp with time zone,
    confirmed_by text DEFAULT ''::text NOT NULL,
    revoked_at timestamp with time zone,
    revoked_by text DEFAULT ''::text NOT NULL,
    seal bytea,
    CONSTRAINT confirmed_by_another CHECK ((confirmed_by <> person)),
    CONSTRAINT confirmed_by_somebody CHECK (((confirmed_at IS NULL) = (confirmed_by = ''::text))),
    CONSTRAINT passkeys_credential_id_check CHECK (((octet_length(credential_id) >= 1) AND (octet_length(credential_id) <= 1023))),
    CONSTRAINT passkeys_id_check CHECK ((id ~ '^pky_[0-9a-f]{32}$'::text)),
    CONSTRAINT passkeys_label_check CHECK (((length(label) >= 1) AND (length(label) <= 100))),
    CONSTRAINT passkeys_person_check CHECK ((person <> ''::text)),
    CONSTRAINT revoked_by_somebody CHECK (((revoked_at IS NULL) = (revoked_by = ''::text)))
);

COMMENT ON TABLE public.passkeys IS 'The passkeys that people sign approvals with. A passkey counts after another person has confirmed its owner.';

COMMENT ON COLUMN public.passkeys.credential IS 'The public key and what else a WebAuthn relying party keeps. Nothing in it is a secret.';

COMMENT ON COLUMN public.passkeys.seal IS 'Made with the keyset at confirmation. It binds the passkey to its person.';

CREATE TABLE public.processes (
    id text NOT NULL,
    host text NOT NULL,
    pid integer NOT NULL,
    version text NOT NULL,
    works boolean NOT NULL,
    config text NOT NULL,
    config_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    seen_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    incidents jsonb DEFAULT '[]'::jsonb NOT NULL,
    accounts text,
    accounts_at timestamp with time zone,
    CONSTRAINT processes_id_check CHECK ((id ~ '^prc_[0-9a-f]{32}$'::text))
);

COMMENT ON TABLE public.processes IS 'Each process''s report, written every few seconds. Operators read it, and a process uses it to see that its configuration is older than others.';

COMMENT ON COLUMN public.processes.config IS 'The digest of the configuration in force there, since config_at.';

COMMENT ON COLUMN public.processes.incidents IS 'The incidents that only this process knows of, such as a configuration that it has rejected.';

COMMENT ON COLUMN public.processes.accounts IS 'A digest of its configuration that also covers keys. It is null for a release without a register.';

COMMENT ON COLUMN public.processes.accounts_at IS 'When it first reported that digest. The newest configuration writes the register.';

CREATE TABLE public.recoveries (
    id text NOT NULL COLLATE pg_catalog."C",
    endpoint_id text NOT NULL COLLATE pg_catalog."C",
    since timestamp with time zone NOT NULL,
    until timestamp with time zone NOT NULL,
    states text[] NOT NULL,
    actor_kind text NOT NULL,
    actor_name text NOT NULL,
    actor_via text NOT NULL,
    actor_ref text NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    total integer NOT NULL,
    place text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    redelivered integer DEFAULT 0 NOT NULL,
    refused integer DEFAULT 0 NOT NULL,
    finished_at timestamp with time zone,
    stopped text DEFAULT ''::text NOT NULL,
    CONSTRAINT recoveries_check CHECK ((until > since)),
    CONSTRAINT recoveries_id_check CHECK ((id ~ '^rec_[0-9a-hjkmnp-tv-z]{26}$'::text)),
    CONSTRAINT recoveries_redelivered_check CHECK ((redelivered >= 0)),
    CONSTRAINT recoveries_refused_check CHECK ((refused >= 0)),
    CONSTRAINT recoveries_states_check CHECK (((states <@ ARRAY['pending'::text, 'delivered'::text, 'exhausted'::text]) AND (states <> '{}'::text[]))),
    CONSTRAINT recoveries_total_check CHECK ((total >= 0)),
    CONSTRAINT stopped_is_finished CHECK (((stopped = ''::text) OR (finished_at IS NOT NULL)))
);

COMMENT ON TABLE public.recoveries IS 'A request to redeliver the callbacks that an endpoint missed. Each redelivery''s transaction saves the progress, so another process can continue.';

COMMENT ON COLUMN public.recoveries.total IS 'The number of matching deliveries at the start.';

COMMENT ON COLUMN public.recoveries.place IS 'The last delivery that was handled. Older ones are still to come.';

COMMENT ON COLUMN public.recoveries.refused IS 'How many were skipped because they reached the attempt limit.';

COMMENT ON COLUMN public.recoveries.stopped IS 'Why it stopped early; empty if it did not.';

CREATE TABLE public.unique_values (
    digest bytea NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    kept_for interval NOT NULL,
    settled boolean DEFAULT false NOT NULL,
    asks boolean DEFAULT false NOT NULL,
    unreadable boolean DEFAULT false NOT NULL,
    CONSTRAINT unique_values_digest_check CHECK ((length(digest) = 32))
);

COMMENT ON TABLE public.unique_values IS 'The values of each ticket under a rule with unique. The view reservations says which of them count.';

COMMENT ON COLUMN public.unique_values.digest IS 'An HMAC-SHA256 of the kind and the values.';

COMMENT ON COLUMN public.unique_values.kept_for IS 'The rule''s for, as it was at the submit.';

COMMENT ON COLUMN public.unique_values.settled IS 'The ticket has ended and is not in doubt. It is set late, and only shortens the search for calls in doubt.';

COMMENT ON COLUMN public.unique_values.asks IS 'The rule had copies: ask at the submit, so no other ticket refuses this one.';

COMMENT ON COLUMN public.unique_values.unreadable IS 'The call lacks a value under copies: ask. The digest is random.';

CREATE VIEW public.reservations AS
 SELECT u.digest,
    u.ticket_id,
    u.kind,
    t.caller,
    r.status,
    r.until
   FROM (((public.unique_values u
     CROSS JOIN LATERAL ( SELECT tickets.caller,
            tickets.finished_at,
            ((tickets.state = 'succeeded'::text) AND (tickets.result IS NOT NULL)) AS answered
           FROM public.tickets
          WHERE (tickets.id = u.ticket_id)
         OFFSET 0) t)
     LEFT JOIN LATERAL ( SELECT effects.took_effect,
            effects.found_at
           FROM audit.effects
          WHERE (effects.ticket = u.ticket_id)
         OFFSET 0) e ON (true))
     CROSS JOIN LATERAL ( SELECT
                CASE e.took_effect
                    WHEN 'yes'::text THEN 'took_effect'::text
                    WHEN 'unknown'::text THEN 'in_doubt'::text
                    ELSE 'waiting'::text
                END AS status,
                CASE
                    WHEN (e.took_effect IS DISTINCT FROM 'yes'::text) THEN NULL::timestamp with time zone
                    WHEN ((e.found_at IS NULL) OR (t.answered AND (NOT (EXISTS ( SELECT
                       FROM public.findings f
                      WHERE ((f.stream = (('ticket/'::text || u.ticket_id) COLLATE "default")) AND (f.outcome = 'failed'::text))
                     OFFSET 0))))) THEN (t.finished_at + u.kept_for)
                    ELSE (GREATEST(t.finished_at, e.found_at) + u.kept_for)
                END AS until) r)
  WHERE ((e.took_effect IS DISTINCT FROM 'no'::text) AND ((r.until > statement_timestamp()) IS NOT FALSE));

COMMENT ON VIEW public.reservations IS 'The rows of unique_values that refuse another call now. until is null unless the call took effect.';

CREATE TABLE public.results (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    status integer NOT NULL,
    headers jsonb NOT NULL,
    body bytea NOT NULL,
    size bigint NOT NULL,
    digest text NOT NULL,
    truncated boolean NOT NULL,
    duration_ms bigint NOT NULL,
    executed_at timestamp with time zone NOT NULL,
    sealed bytea
);

COMMENT ON TABLE public.results IS 'The upstream''s response.';

COMMENT ON COLUMN public.results.sealed IS 'Headers and body, encrypted with a key that is not in the database. The columns headers and body are then empty. Null in older rows.';

CREATE TABLE public.river_job (
    id bigint NOT NULL,
    state public.river_job_state DEFAULT 'available'::public.river_job_state NOT NULL,
    attempt smallint DEFAULT 0 NOT NULL,
    max_attempts smallint DEFAULT 25 NOT NULL,
    attempted_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    finalized_at timestamp with time zone,
    scheduled_at timestamp with time zone DEFAULT now() NOT NULL,
    priority smallint DEFAULT 1 NOT NULL,
    args jsonb NOT NULL,
    attempted_by text[],
    errors jsonb[],
    kind text NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    queue text DEFAULT 'default'::text NOT NULL,
    tags character varying(255)[] DEFAULT '{}'::character varying[] NOT NULL,
    unique_key bytea,
    unique_states bit(8),
    CONSTRAINT finalized_or_finalized_at_null CHECK ((((finalized_at IS NULL) AND (state <> ALL (ARRAY['cancelled'::public.river_job_state, 'completed'::public.river_job_state, 'discarded'::public.river_job_state]))) OR ((finalized_at IS NOT NULL) AND (state = ANY (ARRAY['cancelled'::public.river_job_state, 'completed'::public.river_job_state, 'discarded'::public.river_job_state]))))),
    CONSTRAINT kind_length CHECK (((char_length(kind) > 0) AND (char_length(kind) < 128))),
    CONSTRAINT max_attempts_is_positive CHECK ((max_attempts > 0)),
    CONSTRAINT priority_in_range CHECK (((priority >= 1) AND (priority <= 4))),
    CONSTRAINT queue_length CHECK (((char_length(queue) > 0) AND (char_length(queue) < 128)))
);

CREATE SEQUENCE public.river_job_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE public.river_job_id_seq OWNED BY public.river_job.id;

CREATE UNLOGGED TABLE public.river_leader (
    elected_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    leader_id text NOT NULL,
    name text DEFAULT 'default'::text NOT NULL,
    CONSTRAINT leader_id_length CHECK (((char_length(leader_id) > 0) AND (char_length(leader_id) < 128))),
    CONSTRAINT name_length CHECK ((name = 'default'::text))
);

CREATE TABLE public.river_migration (
    line text NOT NULL,
    version bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT line_length CHECK (((char_length(line) > 0) AND (char_length(line) < 128))),
    CONSTRAINT version_gte_1 CHECK ((version >= 1))
);

CREATE TABLE public.river_notification (
    id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    payload text NOT NULL,
    topic text NOT NULL,
    CONSTRAINT topic_length CHECK (((length(topic) > 0) AND (length(topic) < 128)))
);

CREATE SEQUENCE public.river_notification_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE public.river_notification_id_seq OWNED BY public.river_notification.id;

CREATE TABLE public.river_queue (
    name text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    paused_at timestamp with time zone,
    updated_at timestamp with time zone DEFAULT CURRENT_TIMESTAMP NOT NULL
);

CREATE TABLE public.run_calls (
    run_id text NOT NULL COLLATE pg_catalog."C",
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    shown boolean DEFAULT false NOT NULL,
    allowed_read boolean DEFAULT false NOT NULL
);

COMMENT ON TABLE public.run_calls IS 'The tickets that a run''s key has opened or joined. The key can reach no others.';

COMMENT ON COLUMN public.run_calls.shown IS 'The call has ended, and the run''s card was redrawn.';

COMMENT ON COLUMN public.run_calls.allowed_read IS 'A rule allowed the call, and it changes nothing. The run''s card does not count its failure.';

CREATE TABLE public.run_heartbeats (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    heartbeat_at timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.run_heartbeats IS 'The last heartbeat of each run. A run without a recent one ends, and its outcome is unknown.';

COMMENT ON COLUMN public.run_heartbeats.ticket_id IS 'The ticket of the run.';

COMMENT ON COLUMN public.run_heartbeats.heartbeat_at IS 'When the process that started the run last reported, by the database''s clock.';

CREATE TABLE public.schema_migrations (
    version bigint NOT NULL,
    dirty boolean NOT NULL
);

ALTER TABLE public.service_events ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.service_events_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.similar_values (
    digest bytea NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    in_restore_stop boolean NOT NULL,
    CONSTRAINT similar_values_digest_check CHECK ((length(digest) = 32))
);

COMMENT ON TABLE public.similar_values IS 'The values of each ticket in unique_values, without case, spaces, punctuation and leading zeros.';

COMMENT ON COLUMN public.similar_values.digest IS 'An HMAC-SHA256 of the kind and the values.';

COMMENT ON COLUMN public.similar_values.in_restore_stop IS 'The call was submitted during a restore stop, so it may repeat one whose ticket is lost.';

CREATE TABLE public.slack_channels (
    name text NOT NULL,
    facts jsonb NOT NULL,
    read_at timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.slack_channels IS 'Cached Slack channels by their configured id or name, with the time of the lookup.';

CREATE TABLE public.slack_groups (
    id text NOT NULL,
    facts jsonb NOT NULL,
    read_at timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.slack_groups IS 'Cached Slack user groups and their members, with the time of the lookup.';

CREATE TABLE public.slack_homes (
    slack_user text NOT NULL,
    slack_team text NOT NULL,
    person text NOT NULL,
    opened_at timestamp with time zone DEFAULT now() NOT NULL,
    dirty_at timestamp with time zone,
    lease_until timestamp with time zone,
    published_at timestamp with time zone
);

COMMENT ON TABLE public.slack_homes IS 'Home tabs that users have opened. Those opened within seven days are kept current.';

COMMENT ON COLUMN public.slack_homes.dirty_at IS 'When it became outdated; null if it is current.';

COMMENT ON COLUMN public.slack_homes.lease_until IS 'The end of the lease of the process that is publishing it; null if there is none.';

CREATE TABLE public.slack_inbound (
    replay_key text NOT NULL,
    at timestamp with time zone DEFAULT now() NOT NULL,
    kind text DEFAULT 'interaction'::text NOT NULL,
    transport text DEFAULT 'http'::text NOT NULL,
    body bytea,
    state text DEFAULT 'done'::text NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    lease_until timestamp with time zone,
    done_at timestamp with time zone,
    outcome text DEFAULT ''::text NOT NULL,
    CONSTRAINT received_has_its_body CHECK (((state = 'received'::text) = (body IS NOT NULL))),
    CONSTRAINT slack_inbound_body_check CHECK ((octet_length(body) <= 1048576)),
    CONSTRAINT slack_inbound_kind_check CHECK ((kind = ANY (ARRAY['interaction'::text, 'command'::text, 'event'::text]))),
    CONSTRAINT slack_inbound_replay_key_check CHECK ((length(replay_key) = 64)),
    CONSTRAINT slack_inbound_state_check CHECK ((state = ANY (ARRAY['received'::text, 'done'::text]))),
    CONSTRAINT slack_inbound_transport_check CHECK ((transport = ANY (ARRAY['http'::text, 'socket'::text])))
);

COMMENT ON TABLE public.slack_inbound IS 'Requests from Slack. Each is stored once, and retried until it is handled.';

COMMENT ON COLUMN public.slack_inbound.replay_key IS 'Identifies the request: derived from its signature over HTTP, its envelope on a socket, or an event''s event_id.';

COMMENT ON COLUMN public.slack_inbound.body IS 'The verified request as it arrived; null once it is handled.';

COMMENT ON COLUMN public.slack_inbound.lease_until IS 'The end of a process''s lease on it; null if there is none.';

COMMENT ON COLUMN public.slack_inbound.outcome IS 'The result: counted, opened, told, refused, or the reason why nothing was done.';

CREATE TABLE public.slack_link_offers (
    slack_user text NOT NULL,
    slack_team text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    email text DEFAULT ''::text NOT NULL,
    token_hash bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT slack_link_offers_slack_user_check CHECK ((slack_user <> ''::text)),
    CONSTRAINT slack_link_offers_token_hash_check CHECK ((octet_length(token_hash) = 32))
);

COMMENT ON TABLE public.slack_link_offers IS 'The latest one-time link that each Slack account requested. A signed-in person who opens it links the account to themselves.';

COMMENT ON COLUMN public.slack_link_offers.email IS 'The account''s address as Slack confirmed it, encrypted with the keyset and bound to the offer.';

CREATE TABLE public.slack_links (
    id text NOT NULL,
    slack_user text NOT NULL,
    slack_team text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    person text NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    confirmed_at timestamp with time zone,
    confirmed_by text DEFAULT ''::text NOT NULL,
    ended_at timestamp with time zone,
    ended_by text DEFAULT ''::text NOT NULL,
    free boolean DEFAULT false NOT NULL,
    seal bytea,
    CONSTRAINT confirmed_by_another CHECK ((confirmed_by <> person)),
    CONSTRAINT ended_by_somebody CHECK (((ended_at IS NULL) = (ended_by = ''::text))),
    CONSTRAINT free_once_ended CHECK (((NOT free) OR (ended_at IS NOT NULL))),
    CONSTRAINT slack_links_id_check CHECK ((id ~ '^lnk_[0-9a-f]{32}$'::text)),
    CONSTRAINT slack_links_person_check CHECK ((person <> ''::text)),
    CONSTRAINT slack_links_slack_user_check CHECK ((slack_user <> ''::text))
);

COMMENT ON TABLE public.slack_links IS 'Slack accounts that people have linked to themselves. A link counts from confirmed_at until ended_at.';

COMMENT ON COLUMN public.slack_links.confirmed_by IS 'The operator who confirmed it; empty if the account''s address in Slack did.';

COMMENT ON COLUMN public.slack_links.free IS 'The person and the account can be linked again. Only an operator can release a link that has counted.';

COMMENT ON COLUMN public.slack_links.seal IS 'Made with the keyset at confirmation. It binds the account to its person.';

CREATE TABLE public.slack_outbox (
    id uuid NOT NULL,
    name text NOT NULL,
    ticket_id text COLLATE pg_catalog."C",
    seq bigint,
    kind text NOT NULL,
    handle text,
    destination text NOT NULL,
    priority smallint NOT NULL,
    state text DEFAULT 'queued'::text NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    lease_until timestamp with time zone,
    sent_from timestamp with time zone,
    sent_last timestamp with time zone,
    channel text DEFAULT ''::text NOT NULL,
    ts text DEFAULT ''::text NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    done_at timestamp with time zone,
    CONSTRAINT done_has_its_hour CHECK (((state = ANY (ARRAY['sent'::text, 'dead'::text, 'dropped'::text])) = (done_at IS NOT NULL))),
    CONSTRAINT doubt_has_a_beginning CHECK (((state <> ALL (ARRAY['sending'::text, 'unknown'::text])) OR (sent_from IS NOT NULL))),
    CONSTRAINT given_up_for_a_reason CHECK (((state <> ALL (ARRAY['dead'::text, 'dropped'::text])) OR (reason <> ''::text))),
    CONSTRAINT sending_is_leased CHECK (((state = 'sending'::text) = (lease_until IS NOT NULL))),
    CONSTRAINT sent_is_somewhere CHECK (((state <> 'sent'::text) OR ((channel <> ''::text) AND (ts <> ''::text)))),
    CONSTRAINT slack_outbox_destination_check CHECK (((length(destination) >= 1) AND (length(destination) <= 100))),
    CONSTRAINT slack_outbox_kind_check CHECK ((kind = ANY (ARRAY['card'::text, 'note'::text, 'announcement'::text, 'question'::text, 'outcome'::text, 'notice'::text]))),
    CONSTRAINT slack_outbox_name_check CHECK (((length(name) >= 1) AND (length(name) <= 300))),
    CONSTRAINT slack_outbox_priority_check CHECK (((priority >= 1) AND (priority <= 9))),
    CONSTRAINT slack_outbox_reason_check CHECK ((length(reason) <= 500)),
    CONSTRAINT slack_outbox_state_check CHECK ((state = ANY (ARRAY['queued'::text, 'sending'::text, 'sent'::text, 'unknown'::text, 'dead'::text, 'dropped'::text])))
);

COMMENT ON TABLE public.slack_outbox IS 'Slack messages that are pending, sent or abandoned. Each row is one post.';

COMMENT ON COLUMN public.slack_outbox.name IS 'The message''s idempotency key.';

COMMENT ON COLUMN public.slack_outbox.handle IS 'For a card or a question, its card. For a note, the card in whose thread it goes.';

COMMENT ON COLUMN public.slack_outbox.destination IS 'A channel id, #name or user id. A note has that of its card.';

COMMENT ON COLUMN public.slack_outbox.priority IS '1 is sent first. The order is: outcomes, new cards, progress, reminders.';

COMMENT ON COLUMN public.slack_outbox.state IS 'unknown: it may have been posted, so it is searched for before a retry. dead: it cannot be posted. dropped: it is no longer needed.';

COMMENT ON COLUMN public.slack_outbox.sent_from IS 'The first attempt. A search for the message starts there.';

COMMENT ON COLUMN public.slack_outbox.sent_last IS 'The last attempt. The message counts as missing only some time after that.';

CREATE TABLE public.slack_renderings (
    hash text NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    body bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    sealed bytea,
    CONSTRAINT slack_renderings_hash_check CHECK ((hash ~ '^[0-9a-f]{64}$'::text))
);

COMMENT ON TABLE public.slack_renderings IS 'What people were shown when they could decide: the JSON that Slack was given. Redacted parts are not in it.';

COMMENT ON COLUMN public.slack_renderings.hash IS 'HMAC-SHA256 of the rendering with the ticket''s key, or SHA-256 in older rows.';

COMMENT ON COLUMN public.slack_renderings.sealed IS 'The rendering, encrypted with the ticket''s key. The column body is then empty. Null in older rows.';

CREATE TABLE public.slack_reviews (
    handle text NOT NULL,
    card text NOT NULL,
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    stage integer NOT NULL,
    digest text NOT NULL,
    person text NOT NULL,
    slack_team text NOT NULL,
    slack_user text NOT NULL,
    pages integer NOT NULL,
    page integer DEFAULT 1 NOT NULL,
    seen integer DEFAULT 1 NOT NULL,
    rendered text NOT NULL,
    opened_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT slack_reviews_check CHECK (((page >= 1) AND (page <= seen))),
    CONSTRAINT slack_reviews_check1 CHECK (((seen >= 1) AND (seen <= pages))),
    CONSTRAINT slack_reviews_digest_check CHECK ((digest ~ '^[0-9a-f]{64}$'::text)),
    CONSTRAINT slack_reviews_handle_check CHECK ((handle ~ '^v_[0-9a-f]{32}$'::text)),
    CONSTRAINT slack_reviews_pages_check CHECK (((pages >= 1) AND (pages <= 400))),
    CONSTRAINT slack_reviews_rendered_check CHECK ((rendered ~ '^[0-9a-f]{64}$'::text))
);

COMMENT ON TABLE public.slack_reviews IS 'Who has a call''s full view open, and how far they have read. Approving there requires having seen every page.';

COMMENT ON COLUMN public.slack_reviews.page IS 'The page that is open.';

COMMENT ON COLUMN public.slack_reviews.rendered IS 'SHA-256 of all pages, kept in slack_renderings.';

CREATE TABLE public.slack_state (
    name text NOT NULL,
    holder text DEFAULT ''::text NOT NULL,
    lease_until timestamp with time zone,
    value jsonb DEFAULT '{}'::jsonb NOT NULL
);

COMMENT ON TABLE public.slack_state IS 'Leases of tasks that only one process runs, with their state, such as the sender and its circuit breaker.';

CREATE TABLE public.slack_tokens (
    app_id text NOT NULL,
    sealed bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone DEFAULT now() NOT NULL
);

COMMENT ON TABLE public.slack_tokens IS 'The current tokens of an app with token rotation, encrypted with a key that is not in the database.';

CREATE TABLE public.slack_users (
    id text NOT NULL,
    facts jsonb NOT NULL,
    read_at timestamp with time zone NOT NULL
);

COMMENT ON TABLE public.slack_users IS 'Cached Slack users, with the time of the lookup.';

CREATE VIEW public.stops AS
 SELECT e.ticket_id AS ticket,
    e.actor_name AS person,
    COALESCE((e.data ->> 'reason'::text), ''::text) AS reason
   FROM public.ticket_events e
  WHERE ((e.actor_kind = 'person'::text) AND ((e.type = 'ticket.cancel_requested'::text) OR ((e.type = 'ticket.cancelled'::text) AND (NOT (e.data ? 'superseded_by'::text)))) AND (NOT (EXISTS ( SELECT
           FROM (public.tickets t
             JOIN public.calls c ON ((c.ticket_id = t.id))),
            LATERAL jsonb_array_elements_text((COALESCE(t.amended_plan, c.plan) -> 'excluded'::text)) requester(value)
          WHERE ((t.id = e.ticket_id) AND ((e.actor_name = requester.value) OR (e.actor_name = public.renamed_to(requester.value))))
         OFFSET 0))));

COMMENT ON VIEW public.stops IS 'The cancels by a person other than a requester or an owner, whatever the ticket''s final state.';

CREATE TABLE public.ticket_joins (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    bucket bytea NOT NULL,
    by_key boolean NOT NULL,
    fingerprint bytea NOT NULL,
    expires_at timestamp with time zone,
    told_waiting boolean,
    waiter text,
    waiting_until timestamp with time zone,
    delivered_to text,
    CONSTRAINT ticket_joins_bucket_check CHECK ((octet_length(bucket) = 32)),
    CONSTRAINT ticket_joins_fingerprint_check CHECK ((octet_length(fingerprint) = 32))
);

COMMENT ON TABLE public.ticket_joins IS 'Tickets that a repeated request joins. bucket is a hash of values that are stored unencrypted anyway. fingerprint is keyed with the ticket''s key, so shredding makes it useless.';

COMMENT ON COLUMN public.ticket_joins.expires_at IS 'From this time on, the outcome counts as delivered.';

COMMENT ON COLUMN public.ticket_joins.told_waiting IS 'Whether a request ended while the call was still waiting. Null in rows that an older release wrote.';

COMMENT ON COLUMN public.ticket_joins.waiter IS 'The one request that may be given the outcome. Requests with the same key share a name, which starts with key:.';

COMMENT ON COLUMN public.ticket_joins.waiting_until IS 'The lease of the waiter. It counts as connected until then.';

COMMENT ON COLUMN public.ticket_joins.delivered_to IS 'The request that set expires_at, and that clears it if its response breaks off. Empty if the outcome also went elsewhere.';

CREATE TABLE public.traces (
    ticket_id text NOT NULL COLLATE pg_catalog."C",
    traceparent text NOT NULL,
    CONSTRAINT traces_traceparent_check CHECK ((traceparent ~ '^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$'::text))
);

COMMENT ON TABLE public.traces IS 'The W3C trace context of a submit with a callback. Callbacks repeat it, and nothing else trusts it. Rows are deleted after a while.';

CREATE TABLE public.unanswered_reads (
    ticket_id text NOT NULL COLLATE pg_catalog."C"
);

COMMENT ON TABLE public.unanswered_reads IS 'The allowed calls with an unknown outcome that are known to change nothing. They raise no incident.';

CREATE TABLE public.unique_key (
    one boolean DEFAULT true NOT NULL,
    sealed bytea NOT NULL,
    CONSTRAINT unique_key_one_check CHECK (one)
);

COMMENT ON TABLE public.unique_key IS 'The key of the digests in unique_values, encrypted with the keyset. It has at most one row. Another key would free every value.';

CREATE TABLE public.upstream_addresses (
    digest text NOT NULL,
    base_url text NOT NULL,
    set_headers jsonb NOT NULL,
    recorded_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT upstream_addresses_digest_check CHECK ((digest ~ '^[0-9a-f]{64}$'::text))
);

COMMENT ON TABLE public.upstream_addresses IS 'The address of each upstream configuration that was in use. Only screens read it, for tickets that can no longer be approved.';

COMMENT ON COLUMN public.upstream_addresses.digest IS 'The upstream_digest in a ticket''s plan.';

COMMENT ON COLUMN public.upstream_addresses.base_url IS 'The base URL, without its query.';

CREATE TABLE public.upstream_faults (
    upstream text NOT NULL,
    active boolean NOT NULL,
    data jsonb NOT NULL
);

COMMENT ON TABLE public.upstream_faults IS 'The failures of each upstream since it last worked, and its latest incident.';

COMMENT ON COLUMN public.upstream_faults.active IS 'A success would change the row.';

CREATE TABLE public.upstream_lanes (
    name text NOT NULL,
    health jsonb DEFAULT '{}'::jsonb NOT NULL,
    updated_at timestamp with time zone DEFAULT now() NOT NULL
);

COMMENT ON TABLE public.upstream_lanes IS 'The shared circuit breaker and token bucket of an upstream or a caller with limits. The row is locked while a call is admitted.';

COMMENT ON COLUMN public.upstream_lanes.name IS 'upstream/ or caller/ and its name.';

CREATE TABLE public.upstream_settings (
    digest text NOT NULL,
    upstream text NOT NULL,
    settings text NOT NULL,
    recorded_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    CONSTRAINT upstream_settings_digest_check CHECK ((digest ~ '^[0-9a-f]{64}$'::text))
);

COMMENT ON TABLE public.upstream_settings IS 'Timeouts, limits and header lists of each upstream configuration that was in use. The service recomputes the digest from a row, so an edited row cannot redirect a call.';

CREATE TABLE public.upstream_signs (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    upstream text NOT NULL,
    at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    data jsonb NOT NULL
);

COMMENT ON TABLE public.upstream_signs IS 'What approved calls have shown about their upstreams. A process moves the rows into upstream_faults within a second.';

CREATE TABLE public.workers (
    id text NOT NULL,
    started_at timestamp with time zone DEFAULT now() NOT NULL,
    heartbeat_at timestamp with time zone DEFAULT now() NOT NULL
);

COMMENT ON TABLE public.workers IS 'Processes that may hold a claim. A stale heartbeat releases their claims.';

ALTER TABLE ONLY public.river_job ALTER COLUMN id SET DEFAULT nextval('public.river_job_id_seq'::regclass);

ALTER TABLE ONLY public.river_notification ALTER COLUMN id SET DEFAULT nextval('public.river_notification_id_seq'::regclass);

ALTER TABLE ONLY public.abandoned_calls
    ADD CONSTRAINT abandoned_calls_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.absences
    ADD CONSTRAINT absences_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.access_batches
    ADD CONSTRAINT access_batches_pkey PRIMARY KEY (stream, seq);

ALTER TABLE ONLY public.access_slots
    ADD CONSTRAINT access_slots_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.account_register
    ADD CONSTRAINT account_register_pkey PRIMARY KEY (one);

ALTER TABLE ONLY public.announced_calls
    ADD CONSTRAINT announced_calls_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.audit_checkpoints
    ADD CONSTRAINT audit_checkpoints_pkey PRIMARY KEY (size);

ALTER TABLE ONLY public.audit_checkpoints
    ADD CONSTRAINT audit_checkpoints_prev_size_key UNIQUE (prev_size);

ALTER TABLE ONLY public.audit_continuations
    ADD CONSTRAINT audit_continuations_pkey PRIMARY KEY (origin);

ALTER TABLE ONLY public.audit_events
    ADD CONSTRAINT audit_events_pkey PRIMARY KEY (ticket_id, seq);

ALTER TABLE public.audit_events
    ADD CONSTRAINT audit_events_type_check CHECK ((type = ANY (ARRAY['ticket.created'::text, 'ticket.notified'::text, 'ticket.viewed'::text, 'ticket.decided'::text, 'ticket.glass_broken'::text, 'ticket.stage_completed'::text, 'ticket.approved'::text, 'ticket.denied'::text, 'ticket.question_asked'::text, 'ticket.answered'::text, 'ticket.reminded'::text, 'ticket.escalated'::text, 'ticket.stalled'::text, 'ticket.unstalled'::text, 'ticket.expired'::text, 'ticket.cancelled'::text, 'ticket.cancel_requested'::text, 'ticket.claimed'::text, 'ticket.claim_released'::text, 'ticket.released'::text, 'ticket.reopened'::text, 'ticket.tightened'::text, 'ticket.executing'::text, 'ticket.succeeded'::text, 'ticket.failed'::text, 'ticket.outcome_unknown'::text, 'ticket.resolved'::text, 'ticket.refused'::text, 'ticket.callback_delivered'::text, 'ticket.callback_failed'::text, 'ticket.callback_exhausted'::text, 'ticket.redelivery_requested'::text, 'ticket.shredded'::text, 'ticket.grant_used'::text, 'ticket.grant_ended'::text, 'ticket.previewed'::text, 'ticket.delegated'::text, 'ticket.approval_lapsed'::text, 'ticket.approval_restored'::text, 'ticket.checked'::text, 'ticket.reported'::text, 'ticket.reassigned'::text]))) NOT VALID;

ALTER TABLE ONLY public.audit_keys
    ADD CONSTRAINT audit_keys_pkey PRIMARY KEY (key_id);

ALTER TABLE ONLY public.audit_leaves
    ADD CONSTRAINT audit_leaves_pkey PRIMARY KEY (leaf_index);

ALTER TABLE ONLY public.audit_leaves
    ADD CONSTRAINT audit_leaves_stream_seq_key UNIQUE (stream, seq);

ALTER TABLE ONLY public.audit_pending
    ADD CONSTRAINT audit_pending_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.audit_publications
    ADD CONSTRAINT audit_publications_pkey PRIMARY KEY (sink);

ALTER TABLE ONLY public.audit_status
    ADD CONSTRAINT audit_status_pkey PRIMARY KEY (part);

ALTER TABLE ONLY public.audit_streams
    ADD CONSTRAINT audit_streams_pkey PRIMARY KEY (stream);

ALTER TABLE ONLY public.audit_tiles
    ADD CONSTRAINT audit_tiles_pkey PRIMARY KEY (level, n);

ALTER TABLE ONLY public.auditor_limits
    ADD CONSTRAINT auditor_limits_pkey PRIMARY KEY (login, caller);

ALTER TABLE ONLY public.budget_uses
    ADD CONSTRAINT budget_uses_caller_rule_counts_at_key UNIQUE (caller, rule, counts, at);

ALTER TABLE ONLY public.budget_uses
    ADD CONSTRAINT budget_uses_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.call_delays
    ADD CONSTRAINT call_delays_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.call_failures
    ADD CONSTRAINT call_failures_pkey PRIMARY KEY (ticket_id, approved_at);

ALTER TABLE public.calls
    ADD CONSTRAINT call_is_sealed CHECK (((sealed IS NOT NULL) AND (headers = '[]'::jsonb) AND (body = '\x'::bytea))) NOT VALID;

ALTER TABLE ONLY public.call_order
    ADD CONSTRAINT call_order_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.callback_bodies
    ADD CONSTRAINT callback_bodies_pkey PRIMARY KEY (ticket_id, seq);

ALTER TABLE ONLY public.callback_endpoints
    ADD CONSTRAINT callback_endpoints_caller_origin_key UNIQUE (caller, origin);

ALTER TABLE ONLY public.callback_endpoints
    ADD CONSTRAINT callback_endpoints_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.calls
    ADD CONSTRAINT calls_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.card_copies
    ADD CONSTRAINT card_copies_pkey PRIMARY KEY (channel, ts);

ALTER TABLE public.cards
    ADD CONSTRAINT cards_kind_check CHECK ((kind = ANY (ARRAY['card'::text, 'answer'::text, 'personal'::text, 'announcement'::text]))) NOT VALID;

ALTER TABLE ONLY public.cards
    ADD CONSTRAINT cards_pkey PRIMARY KEY (handle);

ALTER TABLE ONLY public.cards
    ADD CONSTRAINT cards_ticket_id_stage_channel_key UNIQUE (ticket_id, stage, channel);

ALTER TABLE ONLY public.config_fingerprint_key
    ADD CONSTRAINT config_fingerprint_key_pkey PRIMARY KEY (one);

ALTER TABLE ONLY public.config_versions
    ADD CONSTRAINT config_versions_pkey PRIMARY KEY (version);

ALTER TABLE ONLY public.console_sessions
    ADD CONSTRAINT console_sessions_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.console_sessions
    ADD CONSTRAINT console_sessions_token_hash_key UNIQUE (token_hash);

ALTER TABLE ONLY public.decisions
    ADD CONSTRAINT decisions_pkey PRIMARY KEY (ticket_id, seq);

ALTER TABLE ONLY public.deliveries
    ADD CONSTRAINT deliveries_message_id_key UNIQUE (message_id);

ALTER TABLE ONLY public.deliveries
    ADD CONSTRAINT deliveries_pkey PRIMARY KEY (ticket_id, seq);

ALTER TABLE ONLY public.delivery_attempts
    ADD CONSTRAINT delivery_attempts_pkey PRIMARY KEY (ticket_id, seq, number);

ALTER TABLE ONLY public.encryption_keys
    ADD CONSTRAINT encryption_keys_pkey PRIMARY KEY (prefix);

ALTER TABLE ONLY public.held_requests
    ADD CONSTRAINT held_requests_pkey PRIMARY KEY (ticket_id, request_id);

ALTER TABLE ONLY public.idempotency_keys
    ADD CONSTRAINT idempotency_keys_pkey PRIMARY KEY (caller, route, key);

ALTER TABLE ONLY public.incidents
    ADD CONSTRAINT incidents_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.instance_secrets
    ADD CONSTRAINT instance_secrets_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.key_uses
    ADD CONSTRAINT key_uses_pkey PRIMARY KEY (key_id);

ALTER TABLE ONLY public.lane_waiting
    ADD CONSTRAINT lane_waiting_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.passkey_ceremonies
    ADD CONSTRAINT passkey_ceremonies_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.passkeys
    ADD CONSTRAINT passkeys_credential_id_key UNIQUE (credential_id);

ALTER TABLE ONLY public.passkeys
    ADD CONSTRAINT passkeys_pkey PRIMARY KEY (id);

ALTER TABLE public.cards
    ADD CONSTRAINT personal_is_somebodys CHECK (((kind = ANY (ARRAY['card'::text, 'announcement'::text])) OR (slack_user <> ''::text))) NOT VALID;

ALTER TABLE ONLY public.processes
    ADD CONSTRAINT processes_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.recoveries
    ADD CONSTRAINT recoveries_pkey PRIMARY KEY (id);

ALTER TABLE public.slack_renderings
    ADD CONSTRAINT rendering_is_sealed CHECK (((sealed IS NOT NULL) AND (body = '\x'::bytea))) NOT VALID;

ALTER TABLE public.results
    ADD CONSTRAINT result_is_sealed CHECK (((sealed IS NOT NULL) AND (headers = '[]'::jsonb) AND (body = '\x'::bytea))) NOT VALID;

ALTER TABLE ONLY public.results
    ADD CONSTRAINT results_pkey PRIMARY KEY (ticket_id, seq);

ALTER TABLE ONLY public.retentions
    ADD CONSTRAINT retentions_pkey PRIMARY KEY (before);

ALTER TABLE ONLY public.retentions
    ADD CONSTRAINT retentions_until_key UNIQUE (until);

ALTER TABLE ONLY public.river_job
    ADD CONSTRAINT river_job_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.river_leader
    ADD CONSTRAINT river_leader_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.river_migration
    ADD CONSTRAINT river_migration_pkey1 PRIMARY KEY (line, version);

ALTER TABLE ONLY public.river_notification
    ADD CONSTRAINT river_notification_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.river_queue
    ADD CONSTRAINT river_queue_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.run_calls
    ADD CONSTRAINT run_calls_pkey PRIMARY KEY (run_id, ticket_id);

ALTER TABLE ONLY public.run_heartbeats
    ADD CONSTRAINT run_heartbeats_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.schema_migrations
    ADD CONSTRAINT schema_migrations_pkey PRIMARY KEY (version);

ALTER TABLE public.service_events
    ADD CONSTRAINT service_event_is_signed CHECK (((seq >= 1) AND (seq IS NOT NULL) AND (canon IS NOT NULL) AND (key_id IS NOT NULL) AND (octet_length(prev_hash) = 32) AND (octet_length(hash) = 32) AND (octet_length(signature) = 64) AND (prev_hash IS NOT NULL) AND (hash IS NOT NULL) AND (signature IS NOT NULL) AND (stream !~~ 'tkt\_%'::text))) NOT VALID;

ALTER TABLE ONLY public.service_events
    ADD CONSTRAINT service_events_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.similar_values
    ADD CONSTRAINT similar_values_pkey PRIMARY KEY (digest, ticket_id);

ALTER TABLE ONLY public.slack_channels
    ADD CONSTRAINT slack_channels_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.slack_groups
    ADD CONSTRAINT slack_groups_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.slack_homes
    ADD CONSTRAINT slack_homes_pkey PRIMARY KEY (slack_user);

ALTER TABLE ONLY public.slack_inbound
    ADD CONSTRAINT slack_inbound_pkey PRIMARY KEY (replay_key);

ALTER TABLE ONLY public.slack_link_offers
    ADD CONSTRAINT slack_link_offers_pkey PRIMARY KEY (slack_user);

ALTER TABLE ONLY public.slack_link_offers
    ADD CONSTRAINT slack_link_offers_token_hash_key UNIQUE (token_hash);

ALTER TABLE ONLY public.slack_links
    ADD CONSTRAINT slack_links_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.slack_outbox
    ADD CONSTRAINT slack_outbox_name_key UNIQUE (name);

ALTER TABLE ONLY public.slack_outbox
    ADD CONSTRAINT slack_outbox_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.slack_renderings
    ADD CONSTRAINT slack_renderings_pkey PRIMARY KEY (hash);

ALTER TABLE ONLY public.slack_reviews
    ADD CONSTRAINT slack_reviews_pkey PRIMARY KEY (handle);

ALTER TABLE ONLY public.slack_state
    ADD CONSTRAINT slack_state_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.slack_tokens
    ADD CONSTRAINT slack_tokens_pkey PRIMARY KEY (app_id);

ALTER TABLE ONLY public.slack_users
    ADD CONSTRAINT slack_users_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.ticket_joins
    ADD CONSTRAINT ticket_joins_pkey PRIMARY KEY (ticket_id, bucket);

ALTER TABLE ONLY public.ticket_keys
    ADD CONSTRAINT ticket_keys_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.tickets
    ADD CONSTRAINT tickets_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.traces
    ADD CONSTRAINT traces_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.unanswered_reads
    ADD CONSTRAINT unanswered_reads_pkey PRIMARY KEY (ticket_id);

ALTER TABLE ONLY public.unique_key
    ADD CONSTRAINT unique_key_pkey PRIMARY KEY (one);

ALTER TABLE ONLY public.unique_values
    ADD CONSTRAINT unique_values_pkey PRIMARY KEY (digest, ticket_id);

ALTER TABLE ONLY public.upstream_addresses
    ADD CONSTRAINT upstream_addresses_pkey PRIMARY KEY (digest);

ALTER TABLE ONLY public.upstream_faults
    ADD CONSTRAINT upstream_faults_pkey PRIMARY KEY (upstream);

ALTER TABLE ONLY public.upstream_lanes
    ADD CONSTRAINT upstream_lanes_pkey PRIMARY KEY (name);

ALTER TABLE ONLY public.upstream_settings
    ADD CONSTRAINT upstream_settings_pkey PRIMARY KEY (digest);

ALTER TABLE ONLY public.upstream_signs
    ADD CONSTRAINT upstream_signs_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.workers
    ADD CONSTRAINT workers_pkey PRIMARY KEY (id);

CREATE INDEX access_batches_at ON public.access_batches USING brin (at) WITH (pages_per_range='32', autosummarize='on');

CREATE INDEX announced_calls_by_message ON public.announced_calls USING btree (handle);

CREATE INDEX announced_calls_by_series ON public.announced_calls USING btree (series, created_at) WHERE (series IS NOT NULL);

CREATE INDEX announced_calls_recent ON public.announced_calls USING btree (created_at) WHERE (series IS NOT NULL);

CREATE INDEX audit_events_at_idx ON ONLY public.audit_events USING btree (at);

CREATE INDEX audit_events_tx ON ONLY public.audit_events USING brin (tx) WITH (pages_per_range='16', autosummarize='on');

CREATE INDEX budget_uses_expiry ON public.budget_uses USING btree (expires_at);

CREATE INDEX budget_uses_withdrawn ON public.budget_uses USING btree (caller, rule, counts, at) WHERE withdrawn;

CREATE INDEX call_delays_to_announce ON public.call_delays USING btree (announce_at) WHERE (announce_at IS NOT NULL);

CREATE INDEX call_order_by_lane ON public.call_order USING btree (lane, ready_at, ticket_id) WHERE (lane IS NOT NULL);

CREATE INDEX call_order_by_upstream ON public.call_order USING btree (upstream, ready_at, ticket_id);

CREATE INDEX calls_by_metadata ON public.calls USING gin (metadata jsonb_path_ops) WHERE (metadata <> '{}'::jsonb);

CREATE INDEX calls_by_path ON public.calls USING spgist (path COLLATE "C");

CREATE INDEX calls_by_report ON public.calls USING gin (jsonb_path_query_array((plan -> 'report'::text), '$.*'::jsonpath) jsonb_path_ops) WHERE (plan ? 'report'::text);

CREATE INDEX calls_by_target ON public.calls USING btree (hashtextextended(((((upstream || ' '::text) || method) || ' '::text) || path), (0)::bigint), ticket_id);

CREATE INDEX calls_on_behalf_of ON public.calls USING btree (lower(on_behalf_of), ticket_id DESC) WHERE (on_behalf_of <> ''::text);

CREATE INDEX card_copies_frozen ON public.card_copies USING btree (channel) WHERE (frozen <> ''::text);

CREATE INDEX card_copies_handle ON public.card_copies USING btree (handle);

CREATE INDEX card_copies_owed ON public.card_copies USING btree (due_at) WHERE (desired > shown);

CREATE INDEX cards_batch ON public.cards USING btree (batch) WHERE (batch <> ''::text);

CREATE UNIQUE INDEX cards_batch_key ON public.cards USING btree (batch_key) WHERE (batch_key <> ''::text);

CREATE INDEX cards_frozen ON public.cards USING btree (posted_to) WHERE (frozen <> ''::text);

CREATE INDEX cards_owed ON public.cards USING btree (due_at) WHERE ((desired > shown) AND (ts <> ''::text));

CREATE INDEX cards_place ON public.cards USING btree (posted_to, ts) WHERE (ts <> ''::text);

CREATE INDEX console_sessions_person ON public.console_sessions USING btree (person, created_at);

CREATE INDEX decisions_at ON public.decisions USING btree (at);

CREATE UNIQUE INDEX decisions_one_vote_a_person ON public.decisions USING btree (ticket_id, stage, person) WHERE (verdict <> 'break_glass'::text);

CREATE UNIQUE INDEX decisions_one_vote_a_place ON public.decisions USING btree (ticket_id, stage, COALESCE(NULLIF(in_place_of, ''::text), person)) WHERE (verdict <> 'break_glass'::text);

CREATE INDEX decisions_person ON public.decisions USING btree (person, at DESC);

CREATE INDEX deliveries_claimed ON public.deliveries USING btree (endpoint_id, claimed_until) WHERE (claimed_by IS NOT NULL);

CREATE INDEX deliveries_exhausted ON public.deliveries USING btree (message_id) WHERE (state = 'exhausted'::text);

CREATE INDEX deliveries_owed ON public.deliveries USING btree (endpoint_id, next_attempt_at) WHERE (state = 'pending'::text);

CREATE INDEX deliveries_since ON public.deliveries USING btree (endpoint_id, created_at DESC) WHERE (created_at IS NOT NULL);

CREATE INDEX delivery_attempts_given_up ON public.delivery_attempts USING btree (at) WHERE ((next_at IS NULL) AND ((status < 200) OR (status > 299)));

CREATE INDEX idempotency_keys_ticket ON public.idempotency_keys USING btree (ticket_id);

CREATE UNIQUE INDEX incidents_open ON public.incidents USING btree (kind, subject) WHERE (ended_at IS NULL);

CREATE INDEX lane_waiting_order ON public.lane_waiting USING btree (lane, caller, since);

CREATE INDEX lane_waiting_until ON public.lane_waiting USING btree (until);

CREATE INDEX passkeys_person ON public.passkeys USING btree (person);

CREATE INDEX recoveries_unfinished ON public.recoveries USING btree (id) WHERE (finished_at IS NULL);

CREATE INDEX river_job_kind ON public.river_job USING btree (kind);

CREATE INDEX river_job_prioritized_fetching_index ON public.river_job USING btree (state, queue, priority, scheduled_at, id);

CREATE INDEX river_job_state_and_finalized_at_index ON public.river_job USING btree (state, finalized_at) WHERE (finalized_at IS NOT NULL);

CREATE UNIQUE INDEX river_job_unique_idx ON public.river_job USING btree (unique_key) WHERE ((unique_key IS NOT NULL) AND (unique_states IS NOT NULL) AND public.river_job_state_in_bitmask(unique_states, state));

CREATE INDEX river_notification_created_at_idx ON public.river_notification USING btree (created_at);

CREATE INDEX river_notification_topic_id_idx ON public.river_notification USING btree (topic, id);

CREATE INDEX run_calls_unshown ON public.run_calls USING btree (ticket_id) WHERE (NOT shown);

CREATE INDEX service_events_all_findings ON public.service_events USING btree (stream, seq) WHERE (type = ANY (ARRAY['call.checked'::text, 'call.corrected'::text]));

CREATE INDEX service_events_at ON public.service_events USING btree (at);

CREATE INDEX service_events_findings ON public.service_events USING btree (stream) WHERE (type = 'call.checked'::text);

CREATE INDEX service_events_groups ON public.service_events USING btree (stream, seq DESC) WHERE (type = 'group.changed'::text);

CREATE INDEX service_events_listings ON public.service_events USING btree (((data ->> 'listed_as'::text))) WHERE ((type = 'person.named'::text) AND ((data ->> 'listed_as'::text) IS NOT NULL));

CREATE INDEX service_events_names ON public.service_events USING btree (stream, seq DESC) WHERE (type = 'person.named'::text);

CREATE INDEX service_events_renames ON public.service_events USING btree (seq) WHERE ((type = 'register.changed'::text) AND (data ? 'renamed'::text));

CREATE UNIQUE INDEX service_events_seq ON public.service_events USING btree (stream, seq);

CREATE INDEX service_events_stream ON public.service_events USING btree (stream, id);

CREATE INDEX similar_values_by_ticket ON public.similar_values USING btree (ticket_id);

CREATE INDEX slack_inbound_at_idx ON public.slack_inbound USING btree (at);

CREATE INDEX slack_inbound_received ON public.slack_inbound USING btree (at) WHERE (state = 'received'::text);

CREATE UNIQUE INDEX slack_links_account ON public.slack_links USING btree (slack_user) WHERE (NOT free);

CREATE UNIQUE INDEX slack_links_person ON public.slack_links USING btree (person) WHERE (NOT free);

CREATE INDEX slack_outbox_card ON public.slack_outbox USING btree (handle) WHERE (handle IS NOT NULL);

CREATE INDEX slack_outbox_next ON public.slack_outbox USING btree (destination, priority, created_at, seq, name) WHERE (state = ANY (ARRAY['queued'::text, 'unknown'::text]));

CREATE INDEX slack_outbox_sending ON public.slack_outbox USING btree (lease_until) WHERE (state = 'sending'::text);

CREATE INDEX slack_outbox_ticket ON public.slack_outbox USING btree (ticket_id);

CREATE INDEX slack_renderings_ticket ON public.slack_renderings USING btree (ticket_id);

CREATE INDEX slack_reviews_card ON public.slack_reviews USING btree (card);

CREATE INDEX slack_reviews_ticket ON public.slack_reviews USING btree (ticket_id, person);

CREATE INDEX ticket_joins_bucket ON public.ticket_joins USING btree (bucket);

CREATE INDEX tickets_asked ON public.tickets USING btree (id) WHERE (state = 'needs_info'::text);

CREATE INDEX tickets_by_end ON public.tickets USING btree (finished_at) WHERE (finished_at IS NOT NULL);

CREATE INDEX tickets_by_report ON public.tickets USING gin (jsonb_path_query_array(reported, '$.*'::jsonpath) jsonb_path_ops) WHERE (reported IS NOT NULL);

CREATE INDEX tickets_caller_idx ON public.tickets USING btree (caller, created_at DESC, id DESC);

CREATE INDEX tickets_cancelled ON public.tickets USING btree (caller, finished_at) WHERE ((state = 'cancelled'::text) OR (cancel_requested_at IS NOT NULL));

CREATE INDEX tickets_claimed ON public.tickets USING btree (claimed_by) WHERE (claimed_by IS NOT NULL);

CREATE INDEX tickets_ended_restored ON public.tickets USING btree (finished_at) WHERE ((state = ANY (ARRAY['denied'::text, 'expired'::text, 'cancelled'::text])) AND (public.typed_problem(problem) ? 'restored'::text));

CREATE INDEX tickets_failed_allowed ON public.tickets USING btree (finished_at) WHERE ((state = 'failed'::text) AND (cardinality(tiers) = 0) AND (public.typed_problem(problem) ?| '{restored,may_have_acted}'::text[]));

CREATE INDEX tickets_failed_approved ON public.tickets USING btree (finished_at) WHERE ((state = 'failed'::text) AND (cardinality(tiers) > 0));

CREATE INDEX tickets_finished ON public.tickets USING btree (state COLLATE "C", caller COLLATE "C", created_at, id) WHERE (finished_at IS NOT NULL);

CREATE INDEX tickets_grants_idx ON public.tickets USING btree (caller) WHERE (((grant_state ->> 'id'::text) = id) AND ((grant_state -> 'ended'::text) IS NULL));

CREATE INDEX tickets_in_doubt ON public.tickets USING btree (finished_at) WHERE (state = 'outcome_unknown'::text);

CREATE INDEX tickets_in_flight_idx ON public.tickets USING btree (updated_at) WHERE (state = ANY (ARRAY['approved'::text, 'executing'::text]));

CREATE INDEX tickets_open ON public.tickets USING btree (expires_at, id) WHERE (state = ANY (ARRAY['pending'::text, 'needs_info'::text]));

CREATE INDEX tickets_stalled ON public.tickets USING btree (id) WHERE (stalled IS NOT NULL);

CREATE INDEX tickets_superseded ON public.tickets USING btree (superseded_by) WHERE (superseded_by IS NOT NULL);

CREATE INDEX tickets_unfinished ON public.tickets USING btree (caller) WHERE (finished_at IS NULL);

CREATE INDEX tickets_wake_idx ON public.tickets USING btree (wake_at) WHERE (wake_at IS NOT NULL);

CREATE INDEX unique_values_by_ticket ON public.unique_values USING btree (ticket_id);

CREATE INDEX unique_values_unsettled ON public.unique_values USING btree (ticket_id) WHERE (NOT settled);

CREATE TRIGGER audit_status_sequences AFTER INSERT OR UPDATE ON public.audit_status FOR EACH ROW WHEN (new.held) EXECUTE FUNCTION public.advance_sequences();

CREATE TRIGGER guard BEFORE UPDATE ON public.audit_tiles FOR EACH ROW EXECUTE FUNCTION public.guard_tile();

CREATE TRIGGER guard BEFORE UPDATE ON public.tickets FOR EACH ROW EXECUTE FUNCTION public.guard_ticket();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.access_batches FOR EACH ROW EXECUTE FUNCTION public.keep_access_batches();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.audit_checkpoints FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.audit_continuations FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.audit_events FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.audit_keys FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.audit_leaves FOR EACH ROW EXECUTE FUNCTION public.keep_entries();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.calls FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.decisions FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.delivery_attempts FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.results FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.retentions FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.service_events FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_change BEFORE DELETE OR UPDATE ON public.slack_renderings FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_delete BEFORE DELETE ON public.audit_tiles FOR EACH ROW EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_delete BEFORE DELETE ON public.tickets FOR EACH ROW EXECUTE FUNCTION public.keep_facts();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.access_batches FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_checkpoints FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_continuations FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_events FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_keys FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_leaves FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.audit_tiles FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.calls FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.decisions FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.delivery_attempts FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.results FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.retentions FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.service_events FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.slack_renderings FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.ticket_keys FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE TRIGGER no_truncate BEFORE TRUNCATE ON public.tickets FOR EACH STATEMENT EXECUTE FUNCTION public.refuse_change();

CREATE CONSTRAINT TRIGGER recorded AFTER INSERT ON public.retentions DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.guard_retention();

CREATE TRIGGER sealed BEFORE INSERT ON public.deliveries FOR EACH ROW WHEN ((new.payload <> '\x'::bytea)) EXECUTE FUNCTION public.guard_delivery();

CREATE CONSTRAINT TRIGGER shredding AFTER DELETE ON public.ticket_keys DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.guard_shredding();

CREATE TRIGGER stage AFTER INSERT ON public.access_batches REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION public.stage_service_events();

CREATE TRIGGER stage AFTER INSERT ON public.audit_events REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION public.stage_events();

CREATE TRIGGER stage AFTER INSERT ON public.service_events REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION public.stage_service_events();

CREATE CONSTRAINT TRIGGER supersedes AFTER INSERT ON public.calls DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((new.supersedes IS NOT NULL)) EXECUTE FUNCTION public.guard_supersedes();

ALTER TABLE ONLY public.abandoned_calls
    ADD CONSTRAINT abandoned_calls_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.access_slots
    ADD CONSTRAINT access_slots_worker_fkey FOREIGN KEY (worker) REFERENCES public.workers(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.announced_calls
    ADD CONSTRAINT announced_calls_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.callback_bodies
    ADD CONSTRAINT callback_bodies_ticket_id_seq_fkey FOREIGN KEY (ticket_id, seq) REFERENCES public.deliveries(ticket_id, seq) ON DELETE CASCADE;

ALTER TABLE ONLY public.calls
    ADD CONSTRAINT calls_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.card_copies
    ADD CONSTRAINT card_copies_handle_fkey FOREIGN KEY (handle) REFERENCES public.cards(handle);

ALTER TABLE ONLY public.cards
    ADD CONSTRAINT cards_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.decisions
    ADD CONSTRAINT decisions_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.decisions
    ADD CONSTRAINT decisions_ticket_id_seq_fkey FOREIGN KEY (ticket_id, seq) REFERENCES public.audit_events(ticket_id, seq) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deliveries
    ADD CONSTRAINT deliveries_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.deliveries
    ADD CONSTRAINT deliveries_ticket_id_seq_fkey FOREIGN KEY (ticket_id, seq) REFERENCES public.audit_events(ticket_id, seq) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.delivery_attempts
    ADD CONSTRAINT delivery_attempts_ticket_id_seq_fkey FOREIGN KEY (ticket_id, seq) REFERENCES public.deliveries(ticket_id, seq);

ALTER TABLE ONLY public.idempotency_keys
    ADD CONSTRAINT idempotency_keys_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.passkey_ceremonies
    ADD CONSTRAINT passkey_ceremonies_session_id_fkey FOREIGN KEY (session_id) REFERENCES public.console_sessions(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.recoveries
    ADD CONSTRAINT recoveries_endpoint_id_fkey FOREIGN KEY (endpoint_id) REFERENCES public.callback_endpoints(id);

ALTER TABLE ONLY public.results
    ADD CONSTRAINT results_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.results
    ADD CONSTRAINT results_ticket_id_seq_fkey FOREIGN KEY (ticket_id, seq) REFERENCES public.audit_events(ticket_id, seq) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.similar_values
    ADD CONSTRAINT similar_values_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.slack_outbox
    ADD CONSTRAINT slack_outbox_handle_fkey FOREIGN KEY (handle) REFERENCES public.cards(handle);

ALTER TABLE ONLY public.slack_outbox
    ADD CONSTRAINT slack_outbox_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.slack_renderings
    ADD CONSTRAINT slack_renderings_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.slack_reviews
    ADD CONSTRAINT slack_reviews_card_fkey FOREIGN KEY (card) REFERENCES public.cards(handle);

ALTER TABLE ONLY public.slack_reviews
    ADD CONSTRAINT slack_reviews_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.ticket_joins
    ADD CONSTRAINT ticket_joins_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.tickets
    ADD CONSTRAINT tickets_superseded_by_fkey FOREIGN KEY (superseded_by) REFERENCES public.tickets(id);

ALTER TABLE ONLY public.unique_values
    ADD CONSTRAINT unique_values_ticket_id_fkey FOREIGN KEY (ticket_id) REFERENCES public.tickets(id) ON DELETE CASCADE;

ALTER TABLE ONLY public.tickets
    ADD CONSTRAINT version_has_its_event FOREIGN KEY (id, version) REFERENCES public.audit_events(ticket_id, seq) DEFERRABLE INITIALLY DEFERRED;

CREATE POLICY auditors ON public.service_events AS RESTRICTIVE FOR SELECT TO countersign_views USING ((NOT (EXISTS ( SELECT
   FROM public.auditor_limits
  WHERE (auditor_limits.login = SESSION_USER)))));

CREATE POLICY auditors ON public.tickets AS RESTRICTIVE FOR SELECT TO countersign_views USING (((NOT (EXISTS ( SELECT
   FROM public.auditor_limits
  WHERE (auditor_limits.login = SESSION_USER)))) OR (caller IN ( SELECT l.caller
   FROM public.auditor_limits l
  WHERE (l.login = SESSION_USER)))));

CREATE POLICY everybody ON public.service_events USING (true) WITH CHECK (true);

CREATE POLICY everybody ON public.tickets USING (true) WITH CHECK (true);

ALTER TABLE public.service_events ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.tickets ENABLE ROW LEVEL SECURITY;
