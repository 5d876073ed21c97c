BEGIN;
DROP INDEX tickets_failed_approved, delivery_attempts_given_up;
ALTER TABLE processes DROP COLUMN incidents;
DROP TABLE upstream_rejections, call_failures, incidents, run_calls;
COMMIT;
