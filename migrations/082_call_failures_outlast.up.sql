ALTER TABLE call_failures ADD COLUMN outlasts boolean NOT NULL DEFAULT true;

COMMENT ON COLUMN call_failures.outlasts IS 'Whether the call waits for the end of an outage. An allowed call waits only for a circuit breaker or a retry. True in rows that an older release wrote.';
