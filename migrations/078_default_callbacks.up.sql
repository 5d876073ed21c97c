-- Marks a callback that the configuration named, and not the submit.
BEGIN;
ALTER TABLE calls ADD COLUMN IF NOT EXISTS callback_default boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN calls.callback_default IS 'The callback is the caller''s default. Its delivery does not prove that the client has the outcome.';
COMMIT;
