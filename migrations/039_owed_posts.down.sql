CREATE INDEX IF NOT EXISTS slack_outbox_owed ON slack_outbox (due_at) WHERE state IN ('queued', 'sending', 'unknown');
