DROP TABLE IF EXISTS call_order, call_delays;
DROP FUNCTION IF EXISTS attempt_events(text);
