-- A key now lasts as long as its ticket, so nothing deletes keys by their age. Shredding and retention find them by
-- their ticket, and a BRIN index is too coarse for that in a large table that reuses its pages.
DROP INDEX IF EXISTS idempotency_keys_created_idx, idempotency_keys_ticket;
CREATE INDEX idempotency_keys_ticket ON idempotency_keys (ticket_id);
