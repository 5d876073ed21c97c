-- Everything belongs to a role that nobody logs in as. Who migrates is a member of it; what
-- a step makes is handed to it when the last one is done (db.Migrate).
DO $$
BEGIN
    IF to_regrole('countersign_owner') IS NULL THEN
        CREATE ROLE countersign_owner NOLOGIN;
    END IF;
EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL;
END $$;
DO $$
BEGIN
    IF NOT pg_has_role(current_user, 'countersign_owner', 'MEMBER') THEN
        EXECUTE format('GRANT countersign_owner TO %I', current_user);
    END IF;
END $$;
GRANT USAGE, CREATE ON SCHEMA public TO countersign_owner;
