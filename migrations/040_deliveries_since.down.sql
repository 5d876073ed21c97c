CREATE INDEX IF NOT EXISTS deliveries_of_endpoint ON deliveries (endpoint_id, created_at DESC);
DROP INDEX IF EXISTS deliveries_since;
