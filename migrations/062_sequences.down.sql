DROP TRIGGER audit_status_sequences ON audit_status;
DROP FUNCTION advance_sequences();
