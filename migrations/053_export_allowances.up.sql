-- An auditor's export includes the stored state of grants and budgets, so that audit verify can check it.
BEGIN;
DO $$
DECLARE name text; columns text;
BEGIN
    FOR name, columns IN VALUES
        ('tickets', 'id, version, state, head_hash, amended_plan, grant_state'),
        ('decisions', 'ticket_id, seq, grant_terms'),
        ('budget_uses', 'ticket_id, caller, rule, counts, at, amount, total, expires_at')
    LOOP
        EXECUTE format('CREATE OR REPLACE VIEW audit_export.%1$I WITH (security_barrier) AS SELECT %2$s FROM public.%1$I
            WHERE NOT EXISTS (SELECT FROM public.auditor_limits WHERE login = session_user)', name, columns);
        EXECUTE format('ALTER VIEW audit_export.%I OWNER TO countersign_owner', name);
        EXECUTE format('GRANT SELECT ON audit_export.%I TO countersign_auditor', name);
    END LOOP;
END $$;
COMMIT;
