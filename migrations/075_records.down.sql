BEGIN;
DROP VIEW IF EXISTS audit.records, reversals;
CREATE OR REPLACE FUNCTION audit.person(stored text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT coalesce(s.data->>'listed_as', (s.data->>'name') || ' (' || substr(s.stream, length('name/') + 1) || ')') FROM public.service_events s
        WHERE s.stream = (SELECT 'name/' || coalesce(public.account_of(stored), stored)) COLLATE "default" AND s.type = 'person.named' AND s.seq IS NOT NULL
        ORDER BY s.seq DESC LIMIT 1), stored)
$$;
DROP FUNCTION IF EXISTS renamed_to(text);
DROP INDEX IF EXISTS tickets_by_end, tickets_by_report, tickets_failed_allowed, calls_by_report, calls_by_path, service_events_renames;
COMMIT;
