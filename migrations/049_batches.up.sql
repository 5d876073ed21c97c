ALTER TABLE cards
    ADD COLUMN IF NOT EXISTS batch text NOT NULL DEFAULT '',
    ADD COLUMN IF NOT EXISTS batch_key text NOT NULL DEFAULT '';
COMMENT ON COLUMN cards.batch IS 'The handle of the card whose message this card shares with others, or empty. The first card of a batch names itself.';
COMMENT ON COLUMN cards.batch_key IS 'Set on the first card of a batch while more may join: a hash of the caller, rule, stage and destination.';
CREATE INDEX IF NOT EXISTS cards_batch ON cards (batch) WHERE batch <> '';
CREATE UNIQUE INDEX IF NOT EXISTS cards_batch_key ON cards (batch_key) WHERE batch_key <> '';
GRANT UPDATE (batch, batch_key) ON cards TO countersign_app;
