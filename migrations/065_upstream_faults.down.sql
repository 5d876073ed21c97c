BEGIN;
COMMENT ON TABLE upstream_rejections IS 'The 401s of each upstream since its last other response.';
ALTER TABLE incidents DROP COLUMN latest, DROP COLUMN told_at;
DROP TABLE upstream_signs, upstream_faults, unanswered_reads;
COMMIT;
