-- Finds tickets by a key and a value of their metadata. A call without metadata gets no entry.
BEGIN;
CREATE INDEX IF NOT EXISTS calls_by_metadata ON calls USING gin (metadata jsonb_path_ops) WHERE metadata <> '{}';
COMMIT;
