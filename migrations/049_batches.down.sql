REVOKE UPDATE (batch, batch_key) ON cards FROM countersign_app;
ALTER TABLE cards DROP COLUMN IF EXISTS batch, DROP COLUMN IF EXISTS batch_key;
