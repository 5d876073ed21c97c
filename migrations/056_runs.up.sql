-- A run is a ticket with a grant. Only its heartbeats need a table.
CREATE TABLE IF NOT EXISTS run_heartbeats (
    ticket_id    text COLLATE "C" PRIMARY KEY,
    heartbeat_at timestamptz NOT NULL
);
ALTER TABLE run_heartbeats OWNER TO countersign_owner;
COMMENT ON TABLE run_heartbeats IS 'The last heartbeat of each run. A run without a recent one ends, and its outcome is unknown.';
COMMENT ON COLUMN run_heartbeats.ticket_id IS 'The ticket of the run.';
COMMENT ON COLUMN run_heartbeats.heartbeat_at IS 'When the process that started the run last reported, by the database''s clock.';
GRANT SELECT, INSERT, UPDATE (heartbeat_at), DELETE ON run_heartbeats TO countersign_app;
