DROP INDEX IF EXISTS tickets_finished;
DROP TABLE IF EXISTS key_uses;
