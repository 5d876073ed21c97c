DROP INDEX IF EXISTS calls_by_target;
