BEGIN;
DROP VIEW IF EXISTS stops;
REVOKE SELECT ON reversals FROM countersign_app;
REVOKE EXECUTE ON FUNCTION renamed_to(text) FROM countersign_app;
ALTER TABLE unique_values DROP COLUMN IF EXISTS asks, DROP COLUMN IF EXISTS unreadable;
COMMIT;
