-- Stores each version of the configuration, and shows auditors the history of the rules and of Slack user groups.
BEGIN;

CREATE TABLE IF NOT EXISTS config_versions (
    version  text PRIMARY KEY CHECK (version ~ '^[0-9a-f]{64}$'),
    settings jsonb NOT NULL
);
ALTER TABLE config_versions OWNER TO countersign_owner;
COMMENT ON TABLE config_versions IS 'Each distinct version of the configuration. Rows are written and deleted only under the lock of the audit stream config.';
COMMENT ON COLUMN config_versions.version IS 'The digest of settings, which the signed events config.loaded and config.reloaded name.';
COMMENT ON COLUMN config_versions.settings IS 'The settings with their defaults. A keyed fingerprint replaces each secret.';
GRANT SELECT, INSERT ON config_versions TO countersign_app;
GRANT SELECT ON config_versions TO countersign_views;
GRANT SELECT (version), DELETE ON config_versions TO countersign_shredder;

CREATE TABLE IF NOT EXISTS config_fingerprint_key (
    one    boolean PRIMARY KEY DEFAULT true CHECK (one),
    sealed bytea NOT NULL
);
ALTER TABLE config_fingerprint_key OWNER TO countersign_owner;
COMMENT ON TABLE config_fingerprint_key IS 'One row with the key of the fingerprints in config_versions, encrypted with the keyset.';
GRANT SELECT, INSERT, UPDATE (sealed) ON config_fingerprint_key TO countersign_app;

CREATE INDEX IF NOT EXISTS service_events_groups ON service_events (stream, seq DESC) WHERE type = 'group.changed';

CREATE OR REPLACE VIEW audit.config_history WITH (security_barrier) AS
SELECT l.seq AS sequence, l.at AS since, l.version, CASE l.type WHEN 'config.loaded' THEN 'start' ELSE 'reload' END AS cause, nullif(l.actor_name, '') AS host,
    l.policy_digest
FROM (
    SELECT s.seq, s.at, s.type, s.actor_name, s.data->>'policy' AS policy_digest, s.data->>'version' AS version,
        lag(s.data->>'version') OVER (ORDER BY s.seq) AS previous
    FROM public.service_events s
    WHERE s.stream = 'config' AND s.type IN ('config.loaded', 'config.reloaded') AND s.seq IS NOT NULL AND s.data->>'version' IS NOT NULL
) l WHERE l.version IS DISTINCT FROM l.previous;
COMMENT ON VIEW audit.config_history IS 'One row for each time that another version of the configuration came into force.';
COMMENT ON COLUMN audit.config_history.sequence IS 'The number of its event in the stream config.';
COMMENT ON COLUMN audit.config_history.since IS 'When the first process began to use it.';
COMMENT ON COLUMN audit.config_history.version IS 'The version, as in audit.config_versions.';
COMMENT ON COLUMN audit.config_history.cause IS 'start or reload.';
COMMENT ON COLUMN audit.config_history.host IS 'The host of that process.';
COMMENT ON COLUMN audit.config_history.policy_digest IS 'As in audit.tickets. Versions that differ only in their revision, keys or limits share it.';

-- The join with the events hides the versions from a login that is limited to some callers.
CREATE OR REPLACE VIEW audit.config_versions WITH (security_barrier) AS
SELECT v.version, v.settings->>'revision' AS revision, v.settings FROM public.config_versions v
WHERE v.version IN (SELECT s.data->>'version' FROM public.service_events s WHERE s.stream = 'config' AND s.seq IS NOT NULL);
COMMENT ON VIEW audit.config_versions IS 'One row per version of the configuration, until retention deletes it.';
COMMENT ON COLUMN audit.config_versions.version IS 'The digest of settings.';
COMMENT ON COLUMN audit.config_versions.revision IS 'The revision that the configuration states, such as a commit; null without one.';
COMMENT ON COLUMN audit.config_versions.settings IS 'The settings with their defaults. A fingerprint replaces each secret and key.';

CREATE OR REPLACE VIEW audit.group_history WITH (security_barrier) AS
SELECT substr(s.stream, length('group/') + 1) AS group_name, s.seq AS sequence, coalesce((s.data->>'seen_at')::timestamptz, s.at) AS since,
    s.data->>'usergroup' AS slack_usergroup, s.data->'accounts' AS accounts, s.data->'people' AS people
FROM public.service_events s WHERE s.type = 'group.changed' AND s.seq IS NOT NULL;
COMMENT ON VIEW audit.group_history IS 'One row for each time that Countersign saw the members of a Slack user group change.';
COMMENT ON COLUMN audit.group_history.group_name IS 'The group in the configuration. The name (inactive) stands for the people whose Slack account may not act.';
COMMENT ON COLUMN audit.group_history.sequence IS 'The number of its event in the stream of that group.';
COMMENT ON COLUMN audit.group_history.since IS 'When Countersign saw these members.';
COMMENT ON COLUMN audit.group_history.slack_usergroup IS 'The ID of the user group.';
COMMENT ON COLUMN audit.group_history.accounts IS 'The IDs of all its members, as a JSON list.';
COMMENT ON COLUMN audit.group_history.people IS 'The people who count as its members, as a JSON list of stored names.';

GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.config_history OWNER TO countersign_views;
ALTER VIEW audit.config_versions OWNER TO countersign_views;
ALTER VIEW audit.group_history OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
GRANT SELECT ON audit.config_history, audit.config_versions, audit.group_history TO countersign_auditor, countersign_app;
COMMIT;
