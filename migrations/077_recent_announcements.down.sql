BEGIN;
DROP INDEX IF EXISTS announced_calls_recent;
COMMIT;
