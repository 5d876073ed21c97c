BEGIN;
DROP TABLE IF EXISTS similar_values;
CREATE OR REPLACE VIEW reservations AS
SELECT u.digest, u.ticket_id, u.kind, t.caller, r.status, r.until
FROM public.unique_values u
CROSS JOIN LATERAL (SELECT caller, finished_at FROM public.tickets WHERE id = u.ticket_id OFFSET 0) t
LEFT JOIN LATERAL (SELECT took_effect, found_at FROM audit.effects WHERE ticket = u.ticket_id OFFSET 0) e ON true
CROSS JOIN LATERAL (SELECT CASE e.took_effect WHEN 'yes' THEN 'took_effect' WHEN 'unknown' THEN 'in_doubt' ELSE 'waiting' END AS status,
    CASE WHEN e.took_effect = 'yes' THEN greatest(t.finished_at, e.found_at) + u.kept_for END AS until) r
WHERE e.took_effect IS DISTINCT FROM 'no' AND (r.until > statement_timestamp()) IS NOT false;
COMMIT;
