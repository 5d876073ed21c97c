DELETE FROM run_calls WHERE allowed_read;
ALTER TABLE run_calls DROP COLUMN allowed_read;
COMMENT ON TABLE run_calls IS 'The calls that were made with a run''s key, except allowed reads. A row is deleted when its call has succeeded. Only screens read it.';
