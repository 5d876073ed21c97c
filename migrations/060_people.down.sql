DROP VIEW audit.people;
DROP INDEX service_events_names;
