-- Stores what the list of incidents needs, and which calls a run has made.
BEGIN;

CREATE TABLE IF NOT EXISTS upstream_rejections (
    upstream text NOT NULL,
    source   text NOT NULL,
    first_at timestamptz NOT NULL,
    last_at  timestamptz NOT NULL,
    PRIMARY KEY (upstream, source)
);
COMMENT ON TABLE upstream_rejections IS 'The 401s of each upstream since its last other response.';
COMMENT ON COLUMN upstream_rejections.source IS 'The SHA-256 of the path of an allowed call. It is empty for a call that people approved, or a listing of tools.';

CREATE TABLE IF NOT EXISTS call_failures (
    ticket_id   text COLLATE "C" NOT NULL,
    approved_at timestamptz NOT NULL,
    first_at    timestamptz NOT NULL DEFAULT clock_timestamp(),
    last_at     timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (ticket_id, approved_at)
);
COMMENT ON TABLE call_failures IS 'When the upstream of a waiting call failed for it. A row holds while its ticket is unfinished and has the same approved_at.';

CREATE TABLE IF NOT EXISTS incidents (
    id            uuid PRIMARY KEY,
    kind          text NOT NULL,
    subject       text NOT NULL,
    since         timestamptz NOT NULL,
    count         integer NOT NULL,
    detail        text NOT NULL,
    channels      text[] NOT NULL DEFAULT '{}',
    missing_since timestamptz,
    ended_at      timestamptz
);
CREATE UNIQUE INDEX IF NOT EXISTS incidents_open ON incidents (kind, subject) WHERE ended_at IS NULL;
COMMENT ON TABLE incidents IS 'The incidents that were announced, as they were then. Only the announcements depend on it; the list itself is computed.';
COMMENT ON COLUMN incidents.channels IS 'The Slack channels that hear of it.';
COMMENT ON COLUMN incidents.missing_since IS 'Since when the list has not had it. It ends if that lasts.';

CREATE TABLE IF NOT EXISTS run_calls (
    run_id    text COLLATE "C" NOT NULL,
    ticket_id text COLLATE "C" NOT NULL,
    shown     boolean NOT NULL DEFAULT false,
    PRIMARY KEY (run_id, ticket_id)
);
CREATE INDEX IF NOT EXISTS run_calls_unshown ON run_calls (ticket_id) WHERE NOT shown;
COMMENT ON TABLE run_calls IS 'The calls that were made with a run''s key, except allowed reads. A row is deleted when its call has succeeded. Only screens read it.';
COMMENT ON COLUMN run_calls.shown IS 'The call has ended, and the run''s card was redrawn.';

ALTER TABLE upstream_rejections OWNER TO countersign_owner;
ALTER TABLE call_failures OWNER TO countersign_owner;
ALTER TABLE incidents OWNER TO countersign_owner;
ALTER TABLE run_calls OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE, DELETE ON upstream_rejections, call_failures, incidents, run_calls TO countersign_app;

ALTER TABLE processes ADD COLUMN IF NOT EXISTS incidents jsonb NOT NULL DEFAULT '[]';
COMMENT ON COLUMN processes.incidents IS 'The incidents that only this process knows of, such as a configuration that it has rejected.';

CREATE INDEX IF NOT EXISTS tickets_failed_approved ON tickets (finished_at) WHERE state = 'failed' AND cardinality(tiers) > 0;
CREATE INDEX IF NOT EXISTS delivery_attempts_given_up ON delivery_attempts (at) WHERE next_at IS NULL AND status NOT BETWEEN 200 AND 299;

COMMIT;
