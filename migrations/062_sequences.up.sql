-- Logical replication copies rows, but not sequences. Such a copy gets a restore stop, so the stop advances them.
BEGIN;

CREATE OR REPLACE FUNCTION advance_sequences() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY '{public.river_job,public.river_notification,public.service_events,public.audit_pending}'::text[] LOOP
        EXECUTE format('SELECT setval(%1$L, highest) FROM (SELECT max(id) AS highest FROM %2$s) t, %1$s s WHERE highest > s.last_value - (NOT s.is_called)::int',
            pg_get_serial_sequence(name, 'id'), name);
    END LOOP;
    RETURN NULL;
END $$;
COMMENT ON FUNCTION advance_sequences() IS 'Moves each sequence that is behind its table to the highest ID in use.';
REVOKE ALL ON FUNCTION advance_sequences() FROM PUBLIC;

DROP TRIGGER IF EXISTS audit_status_sequences ON audit_status;
CREATE TRIGGER audit_status_sequences AFTER INSERT OR UPDATE ON audit_status FOR EACH ROW WHEN (NEW.held) EXECUTE FUNCTION advance_sequences();
COMMIT;
