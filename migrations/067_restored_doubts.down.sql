BEGIN;

DROP INDEX IF EXISTS tickets_ended_restored;

COMMIT;
