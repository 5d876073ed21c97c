-- Stores the register of accounts, and what decides which process writes it.
BEGIN;

CREATE TABLE IF NOT EXISTS account_register (
    one    boolean PRIMARY KEY DEFAULT true CHECK (one),
    sealed bytea NOT NULL
);
COMMENT ON TABLE account_register IS 'Which accounts have stood under which name, and since when. It has one row.';
COMMENT ON COLUMN account_register.sealed IS 'JSON, encrypted with the keyset and bound to the latest event of the stream register.';
ALTER TABLE account_register OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE ON account_register TO countersign_app;

ALTER TABLE processes ADD COLUMN IF NOT EXISTS accounts text, ADD COLUMN IF NOT EXISTS accounts_at timestamptz;
COMMENT ON COLUMN processes.accounts IS 'A digest of its configuration that also covers keys. It is null for a release without a register.';
COMMENT ON COLUMN processes.accounts_at IS 'When it first reported that digest. The newest configuration writes the register.';

COMMIT;
