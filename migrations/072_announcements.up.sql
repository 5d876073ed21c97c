-- Stores which message tells of each call under a rule with announce.
BEGIN;

CREATE TABLE IF NOT EXISTS announced_calls (
    ticket_id  text COLLATE "C" PRIMARY KEY REFERENCES tickets ON DELETE CASCADE,
    handle     text NOT NULL,
    series     text,
    created_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
CREATE INDEX IF NOT EXISTS announced_calls_by_message ON announced_calls (handle);
CREATE INDEX IF NOT EXISTS announced_calls_by_series ON announced_calls (series, created_at) WHERE series IS NOT NULL;
COMMENT ON TABLE announced_calls IS 'The calls that a rule has announced. One message names the first of its calls, and counts the others.';
COMMENT ON COLUMN announced_calls.handle IS 'The card of the message.';
COMMENT ON COLUMN announced_calls.series IS 'Set on the first call of a message: a hash of the rule, the caller and the channel.';

-- The old rows have passed the stricter checks, so nothing reads them while the table is locked.
ALTER TABLE cards
    DROP CONSTRAINT cards_kind_check,
    DROP CONSTRAINT personal_is_somebodys,
    ADD CONSTRAINT cards_kind_check CHECK (kind IN ('card', 'answer', 'personal', 'announcement')) NOT VALID,
    ADD CONSTRAINT personal_is_somebodys CHECK (kind IN ('card', 'announcement') OR slack_user <> '') NOT VALID;
COMMENT ON COLUMN cards.kind IS 'card: a stage, for its approvers. answer: a question, for the requester. personal: one person''s view, on the Home tab or from a command. announcement: see announced_calls.';

ALTER TABLE announced_calls OWNER TO countersign_owner;
GRANT SELECT, INSERT ON announced_calls TO countersign_app;

COMMIT;
