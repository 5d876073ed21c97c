DROP INDEX IF EXISTS tickets_cancelled;
