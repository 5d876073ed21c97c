BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM calls WHERE plan ? 'unique') THEN
        RAISE EXCEPTION 'the database has tickets under a rule with unique, which an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;

DROP VIEW IF EXISTS reservations;
DROP TABLE IF EXISTS unique_values, unique_key;
REVOKE SELECT ON audit.effects FROM countersign_owner;
COMMIT;
