BEGIN;
DROP VIEW IF EXISTS audit_export.budget_uses, audit_export.decisions, audit_export.tickets;
CREATE VIEW audit_export.tickets WITH (security_barrier) AS SELECT id, version, state, head_hash, amended_plan FROM public.tickets
    WHERE NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user);
ALTER VIEW audit_export.tickets OWNER TO countersign_owner;
GRANT SELECT ON audit_export.tickets TO countersign_auditor;
COMMIT;
