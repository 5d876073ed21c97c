BEGIN;
DO $$ BEGIN
    IF EXISTS (SELECT FROM callback_bodies) THEN
        RAISE EXCEPTION 'the database has callbacks that an earlier release cannot read' USING ERRCODE = 'restrict_violation';
    END IF;
END $$;
DROP TABLE callback_bodies;
COMMENT ON TABLE deliveries IS 'Callbacks to callers. payload holds the bytes that every attempt sends and signs.';
CREATE OR REPLACE TRIGGER sealed BEFORE INSERT ON deliveries FOR EACH ROW WHEN (NEW.sealed IS NULL OR NEW.payload <> '') EXECUTE FUNCTION guard_delivery();
COMMIT;
