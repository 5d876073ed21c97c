-- Stores the evidence on which the incident of an upstream begins and ends.
BEGIN;

CREATE TABLE IF NOT EXISTS upstream_signs (
    id       uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    upstream text NOT NULL,
    at       timestamptz NOT NULL DEFAULT clock_timestamp(),
    data     jsonb NOT NULL
);
COMMENT ON TABLE upstream_signs IS 'What approved calls have shown about their upstreams. A process moves the rows into upstream_faults within a second.';

CREATE TABLE IF NOT EXISTS upstream_faults (
    upstream text PRIMARY KEY,
    active   boolean NOT NULL,
    data     jsonb NOT NULL
);
COMMENT ON TABLE upstream_faults IS 'The failures of each upstream since it last worked, and its latest incident.';
COMMENT ON COLUMN upstream_faults.active IS 'A success would change the row.';

CREATE TABLE IF NOT EXISTS unanswered_reads (ticket_id text COLLATE "C" PRIMARY KEY);
COMMENT ON TABLE unanswered_reads IS 'The allowed calls with an unknown outcome that are known to change nothing. They raise no incident.';

ALTER TABLE upstream_signs OWNER TO countersign_owner;
ALTER TABLE upstream_faults OWNER TO countersign_owner;
ALTER TABLE unanswered_reads OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE, DELETE ON upstream_signs, upstream_faults, unanswered_reads TO countersign_app;

ALTER TABLE incidents ADD COLUMN IF NOT EXISTS latest jsonb NOT NULL DEFAULT '{}', ADD COLUMN IF NOT EXISTS told_at timestamptz;
COMMENT ON COLUMN incidents.latest IS 'The incident as its latest message describes it.';
COMMENT ON COLUMN incidents.told_at IS 'When that message was queued.';
COMMENT ON TABLE upstream_rejections IS 'Only processes of schema 64 use it.';

-- An upstream that fails during the upgrade keeps its incident.
INSERT INTO upstream_faults SELECT subject, false, '{}' FROM incidents WHERE kind = 'upstream_failing' AND ended_at IS NULL ON CONFLICT DO NOTHING;
INSERT INTO upstream_signs (upstream, at, data)
SELECT upstream, unnest(ARRAY[min(first_at), max(last_at)]), '{"cause": "credential_rejected", "conclusive": true}'::jsonb FROM upstream_rejections
GROUP BY upstream HAVING bool_or(source = '') OR count(*) > 1
UNION ALL
SELECT subject, now(), '{"cause": "unknown", "approved": true}' FROM incidents WHERE kind = 'upstream_failing' AND ended_at IS NULL AND missing_since IS NULL;

COMMIT;
