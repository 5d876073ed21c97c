BEGIN;

REVOKE UPDATE (facts) ON cards FROM countersign_app;
ALTER TABLE cards DROP COLUMN IF EXISTS facts;

COMMIT;
