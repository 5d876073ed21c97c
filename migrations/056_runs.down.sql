DO $$ BEGIN
    IF EXISTS (SELECT FROM calls WHERE method = 'RUN') THEN
        RAISE EXCEPTION 'the database has runs, which an earlier release cannot read';
    END IF;
END $$;
DROP TABLE IF EXISTS run_heartbeats;
