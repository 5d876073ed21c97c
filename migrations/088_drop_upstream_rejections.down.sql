BEGIN;

CREATE TABLE IF NOT EXISTS upstream_rejections (
    upstream text NOT NULL,
    source   text NOT NULL,
    first_at timestamptz NOT NULL,
    last_at  timestamptz NOT NULL,
    PRIMARY KEY (upstream, source)
);
COMMENT ON TABLE upstream_rejections IS 'Only processes of schema 64 use it.';
COMMENT ON COLUMN upstream_rejections.source IS 'The SHA-256 of the path of an allowed call. It is empty for a call that people approved, or a listing of tools.';

ALTER TABLE upstream_rejections OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE, DELETE ON upstream_rejections TO countersign_app;

COMMIT;
