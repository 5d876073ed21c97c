-- Maps the stored names of people who are not listed, such as slack:U0123ABCD, to their names.
BEGIN;

CREATE INDEX IF NOT EXISTS service_events_names ON service_events (stream, seq DESC) WHERE type = 'person.named';

CREATE OR REPLACE VIEW audit.people WITH (security_barrier) AS
SELECT DISTINCT ON (s.stream) substr(s.stream, length('name/') + 1) AS person, s.data->>'name' AS name, s.data->>'listed_as' AS listed_as, s.at AS since
FROM public.service_events s WHERE s.type = 'person.named' AND s.seq IS NOT NULL ORDER BY s.stream, s.seq DESC;
COMMENT ON VIEW audit.people IS 'One row per Slack account that other views can name as slack:U0123ABCD.';
COMMENT ON COLUMN audit.people.person IS 'The stored name, as in audit.decisions.person and audit.tickets.on_behalf_of.';
COMMENT ON COLUMN audit.people.name IS 'Their latest known name in Slack, which they can choose.';
COMMENT ON COLUMN audit.people.listed_as IS 'Their name under people in the configuration; null unless they are listed.';
COMMENT ON COLUMN audit.people.since IS 'When Countersign recorded this row.';

GRANT CREATE ON SCHEMA audit TO countersign_views;
ALTER VIEW audit.people OWNER TO countersign_views;
REVOKE CREATE ON SCHEMA audit FROM countersign_views;
GRANT SELECT ON audit.people TO countersign_auditor, countersign_app;
COMMIT;
