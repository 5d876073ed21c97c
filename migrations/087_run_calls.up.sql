-- A run's key reads only the tickets that it opened or joined, so run_calls now keeps all of them.
ALTER TABLE run_calls ADD COLUMN IF NOT EXISTS allowed_read boolean NOT NULL DEFAULT false;
COMMENT ON TABLE run_calls IS 'The tickets that a run''s key has opened or joined. The key can reach no others.';
COMMENT ON COLUMN run_calls.allowed_read IS 'A rule allowed the call, and it changes nothing. The run''s card does not count its failure.';
