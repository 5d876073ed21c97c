ALTER TABLE call_failures DROP COLUMN outlasts;
