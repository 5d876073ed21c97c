-- The list of incidents reads the recent announcements, to find those that Slack has refused.
BEGIN;
CREATE INDEX IF NOT EXISTS announced_calls_recent ON announced_calls (created_at) WHERE series IS NOT NULL;
COMMIT;
