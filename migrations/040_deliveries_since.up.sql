-- The condition is true of every row. It keeps the index from statements that do not ask by time: with statistics from when there were few
-- deliveries it looks as good as deliveries_owed, and a plan made with it reads all that an endpoint ever had to find what is pending.
BEGIN;
CREATE INDEX IF NOT EXISTS deliveries_since ON deliveries (endpoint_id, created_at DESC) WHERE created_at IS NOT NULL;
COMMIT;
-- Apart, because it needs a stronger lock: asking for that while holding the other would deadlock with whoever has read and wants to write.
BEGIN;
DROP INDEX IF EXISTS deliveries_of_endpoint;
COMMIT;
