BEGIN;

CREATE OR REPLACE FUNCTION audit.person(stored text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT coalesce(s.data->>'listed_as', (s.data->>'name') || ' (' || stored || ')') FROM public.service_events s
        WHERE s.stream = ('name/' || stored) COLLATE "default" AND s.type = 'person.named' AND s.seq IS NOT NULL ORDER BY s.seq DESC LIMIT 1), stored)
$$;
COMMENT ON FUNCTION audit.person(text) IS 'The one name of the person with a stored name: their name under people, or else their name in Slack with the stored name after it.';

UPDATE deliveries d SET state = 'exhausted' FROM delivery_attempts a
WHERE d.state = 'delivered' AND a.ticket_id = d.ticket_id AND a.seq = d.seq AND a.number = d.attempts AND a.status NOT BETWEEN 200 AND 299;
CREATE OR REPLACE VIEW audit.deliveries WITH (security_barrier) AS
SELECT d.message_id AS message, d.ticket_id AS ticket, t.caller, d.event_type AS event,
    substring(d.url FROM '^[a-z]+://(?:[^/?#@]*@)?([^/?#]+)') AS receiver, d.state, d.attempts, d.created_at,
    CASE WHEN d.state = 'pending' THEN coalesce((
        SELECT CASE e.type WHEN 'ticket.redelivery_requested' THEN e.at ELSE last.next_at END FROM public.audit_events e
        WHERE e.ticket_id = d.ticket_id AND e.seq > d.seq AND e.data->'delivery'->'seq' = to_jsonb(d.seq)
        ORDER BY e.seq DESC LIMIT 1), d.created_at) END AS next_attempt_at,
    last.at AS last_attempt_at, nullif(last.status, 0) AS last_status, nullif(last.class, '') AS last_error,
    CASE WHEN d.state = 'delivered' THEN last.at - d.created_at END AS delivered_after
FROM public.deliveries d JOIN public.tickets t ON t.id = d.ticket_id
LEFT JOIN LATERAL (
    SELECT a.at, a.status, a.class, a.next_at FROM public.delivery_attempts a WHERE a.ticket_id = d.ticket_id AND a.seq = d.seq ORDER BY a.number DESC LIMIT 1
) last ON true;
CREATE OR REPLACE VIEW audit.tickets WITH (security_barrier) AS
SELECT t.id AS ticket, t.caller, t.state, c.upstream, c.method, c.path, p.plan->>'rule' AS rule,
    c.justification, nullif(c.on_behalf_of, '') AS on_behalf_of, c.metadata,
    CASE WHEN t.finished_at IS NULL AND t.approved_at IS NULL AND p.stages > 0 THEN t.stage + 1 END AS stage, p.stages,
    t.created_at, t.expires_at, t.approved_at,
    CASE WHEN public.send_state(t.state, t.result, t.problem, t.grant_state, t.id) <> 'not_sent' THEN t.execution_started_at END AS sent_at,
    t.finished_at,
    t.approved_at - t.created_at AS approved_after, t.finished_at - t.created_at AS finished_after,
    EXISTS (SELECT FROM public.decisions d WHERE d.ticket_id = t.id AND d.verdict = 'break_glass') AS glass_broken,
    t.refusals, t.question->>'text' AS question, t.stalled->>'reason' AS stalled, t.superseded_by,
    t.problem->>'code' AS problem, t.problem->>'detail' AS problem_detail, t.callback_state AS callback,
    c.digest, p.plan->>'policy_digest' AS policy_digest
FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id,
    LATERAL (SELECT coalesce(t.amended_plan, c.plan) AS plan, coalesce(jsonb_array_length(coalesce(t.amended_plan, c.plan)->'stages'), 0) AS stages) p;
REVOKE SELECT (callback_seq) ON tickets FROM countersign_views;

DROP FUNCTION IF EXISTS account_of(text);
DROP INDEX IF EXISTS service_events_listings;
DROP TABLE IF EXISTS absences;

COMMIT;
