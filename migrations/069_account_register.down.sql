BEGIN;

ALTER TABLE processes DROP COLUMN IF EXISTS accounts, DROP COLUMN IF EXISTS accounts_at;

-- A register with a row stays. The audit log has its events, so the next upgrade would take it for lost.
DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM account_register) THEN
        DROP TABLE account_register;
    END IF;
END $$;

COMMIT;
