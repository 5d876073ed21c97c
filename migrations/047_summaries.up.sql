ALTER TABLE tickets ADD COLUMN IF NOT EXISTS summary bytea, ADD COLUMN IF NOT EXISTS summary_hmac text;
COMMENT ON COLUMN tickets.summary IS 'What the call does, in the words of its rule. Encrypted with the ticket''s key. Null if the rule has no summary.';
COMMENT ON COLUMN tickets.summary_hmac IS 'The keyed digest of the summary, as in the signed events.';
