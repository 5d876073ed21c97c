BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM calls WHERE plan ? 'announce') THEN
        RAISE EXCEPTION 'the database has tickets under a rule with announce, which an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;

DROP TABLE IF EXISTS announced_calls;
ALTER TABLE cards
    DROP CONSTRAINT cards_kind_check,
    DROP CONSTRAINT personal_is_somebodys,
    ADD CONSTRAINT cards_kind_check CHECK (kind IN ('card', 'answer', 'personal')),
    ADD CONSTRAINT personal_is_somebodys CHECK (kind = 'card' OR slack_user <> '');
COMMENT ON COLUMN cards.kind IS 'card: a stage, for its approvers. answer: a question, for the requester. personal: one person''s view, on the Home tab or from a command.';
COMMIT;
