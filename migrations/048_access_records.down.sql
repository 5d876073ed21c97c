-- Refused if there are access records: the log has entries for them, which the earlier schema cannot explain.
DO $$
BEGIN
    IF EXISTS (SELECT FROM access_batches) THEN
        RAISE EXCEPTION 'there are access records, which only this schema can hold' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;
DROP VIEW audit.access, audit_export.access_events, access_events;
DROP TABLE access_slots, access_batches;
DROP FUNCTION keep_access_batches(), delete_retained_access();
DROP VIEW first_access_stream;
CREATE OR REPLACE FUNCTION retain_from(month timestamptz, OUT first_kept text, OUT tickets bigint, OUT entries jsonb)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    since text := coalesce((SELECT max(r.before) FROM public.retentions r), 'tkt_');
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
    SELECT t.id, CASE WHEN t.finished_at IS NULL THEN t.state ELSE 'owed a callback' END AS how INTO open FROM public.tickets t
        WHERE t.id < first_kept AND (t.finished_at IS NULL OR t.callback_state = 'pending') ORDER BY t.id LIMIT 1;
    IF FOUND THEN
        RAISE EXCEPTION 'ticket % of that time is still %', open.id, open.how USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    SELECT count(*) INTO tickets FROM public.tickets t WHERE t.id < first_kept;
    SELECT jsonb_agg(jsonb_build_array(low, high) ORDER BY low), max(high), coalesce(sum(high - low + 1), 0) INTO entries, last_entry, entered FROM (
        SELECT min(leaf_index) AS low, max(leaf_index) AS high FROM (
            SELECT leaf_index, leaf_index - row_number() OVER (ORDER BY leaf_index) AS run FROM public.audit_leaves
            WHERE stream >= since AND stream < first_kept) each_leaf GROUP BY run) runs;
    IF (SELECT count(*) FROM public.audit_events e WHERE e.ticket_id < first_kept) <> entered
       OR last_entry >= coalesce((SELECT max(size) FROM public.audit_checkpoints), 0) THEN
        RAISE EXCEPTION 'some events of that time are in no signed checkpoint of the log yet, which is what remains of them'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    entries := coalesce(entries, '[]');
    INSERT INTO public.retentions (before, until, tickets, last_entry) VALUES (first_kept, month, tickets, last_entry);
END $$;
CREATE OR REPLACE FUNCTION keep_entries() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, public AS $$
BEGIN
    IF TG_OP = 'DELETE' AND OLD.stream LIKE 'tkt\_%'
       AND OLD.leaf_index <= (SELECT last_entry FROM public.retentions WHERE before > OLD.stream ORDER BY before LIMIT 1)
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
