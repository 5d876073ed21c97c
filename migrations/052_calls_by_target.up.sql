-- Finds the latest calls to one path: a later write, and the tickets that a card names. A path can be too long for an
-- index entry, so the index has a hash. Building it blocks submits. To avoid that, create it first with CONCURRENTLY.
CREATE INDEX IF NOT EXISTS calls_by_target ON calls (hashtextextended(upstream || ' ' || method || ' ' || path, 0), ticket_id);
