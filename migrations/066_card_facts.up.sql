-- Stores what a card says beside its rendering, so that no decision reads the rendering.
BEGIN;

ALTER TABLE cards ADD COLUMN IF NOT EXISTS facts text NOT NULL DEFAULT '';
COMMENT ON COLUMN cards.facts IS 'JSON: whom the card mentions and what it warns of, with the hash of that rendering. It is outdated if rendered has another hash.';
GRANT UPDATE (facts) ON cards TO countersign_app;

COMMIT;
