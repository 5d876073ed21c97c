-- Moves the bodies of new callbacks out of deliveries, whose rows are written again by each claim and each attempt.

BEGIN;
CREATE TABLE IF NOT EXISTS callback_bodies (
    ticket_id text COLLATE "C" NOT NULL,
    seq bigint NOT NULL,
    sealed bytea NOT NULL,
    PRIMARY KEY (ticket_id, seq),
    FOREIGN KEY (ticket_id, seq) REFERENCES deliveries ON DELETE CASCADE
) WITH (toast_tuple_target = 8160);
COMMENT ON TABLE callback_bodies IS 'The bytes that every attempt of a delivery sends and signs, compressed and then encrypted.';
COMMENT ON TABLE deliveries IS 'Callbacks to callers. sealed has the body of one from before 0.13.0, and callback_bodies that of any other.';
ALTER TABLE callback_bodies OWNER TO countersign_owner;
GRANT SELECT, INSERT ON callback_bodies TO countersign_app;

CREATE OR REPLACE TRIGGER sealed BEFORE INSERT ON deliveries FOR EACH ROW WHEN (NEW.payload <> '') EXECUTE FUNCTION guard_delivery();
COMMIT;
