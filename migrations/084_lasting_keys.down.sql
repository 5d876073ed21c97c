DROP INDEX IF EXISTS idempotency_keys_created_idx, idempotency_keys_ticket;
CREATE INDEX idempotency_keys_created_idx ON idempotency_keys USING brin (created_at);
CREATE INDEX idempotency_keys_ticket ON idempotency_keys USING brin (ticket_id) WITH (pages_per_range = 32, autosummarize = on);
