CREATE TABLE IF NOT EXISTS budget_uses (
    ticket_id  text COLLATE "C" PRIMARY KEY,
    caller     text NOT NULL,
    rule       text NOT NULL,
    counts     text NOT NULL CHECK (counts IN ('sum', 'calls')),
    at         timestamptz NOT NULL,
    amount     numeric NOT NULL CHECK (amount >= 0),
    total      numeric NOT NULL CHECK (total >= amount),
    expires_at timestamptz NOT NULL,
    UNIQUE (caller, rule, counts, at)
);
CREATE INDEX IF NOT EXISTS budget_uses_expiry ON budget_uses (expires_at);
COMMENT ON TABLE budget_uses IS 'Calls that a rule allowed within its budget. total is the running total of the caller and rule. A row is deleted a day after its window has passed.';
GRANT SELECT, INSERT, DELETE ON budget_uses TO countersign_app;
