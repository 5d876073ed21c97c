DROP VIEW audit.config_history, audit.config_versions, audit.group_history;
DROP INDEX service_events_groups;
DROP TABLE config_versions, config_fingerprint_key;
