-- Stores the absences that people enter themselves, joins the names that one person has had, and lets a callback
-- stay delivered after a failed repeat.
BEGIN;

CREATE TABLE IF NOT EXISTS absences (
    id        text PRIMARY KEY CHECK (id LIKE 'slack:_%'),
    first_day date NOT NULL,
    last_day  date NOT NULL,
    starts_at timestamptz NOT NULL,
    ends_at   timestamptz NOT NULL,
    seal      bytea
);
COMMENT ON TABLE absences IS 'The absence that each person has entered in Slack. The configuration names the delegate.';
COMMENT ON COLUMN absences.id IS 'The stored name of the person''s Slack account.';
COMMENT ON COLUMN absences.seal IS 'Made with the keyset. It binds the row to the latest event of the stream absence/<id>.';
ALTER TABLE absences OWNER TO countersign_owner;
GRANT SELECT, INSERT, UPDATE, DELETE ON absences TO countersign_app;

CREATE INDEX IF NOT EXISTS service_events_listings ON service_events ((data->>'listed_as')) WHERE type = 'person.named' AND data->>'listed_as' IS NOT NULL;

CREATE OR REPLACE FUNCTION account_of(listed text) RETURNS text LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE AS $$
DECLARE
    account text;
    last_listed bigint;
    unlisted_at timestamptz;
BEGIN
    SELECT substr(min(s.stream), length('name/') + 1), max(s.seq) INTO account, last_listed FROM public.service_events s
    WHERE s.type = 'person.named' AND s.data->>'listed_as' = listed COLLATE "default" AND s.seq IS NOT NULL HAVING min(s.stream) = max(s.stream);
    IF account IS NULL THEN
        RETURN NULL;
    END IF;
    SELECT s.at INTO unlisted_at FROM public.service_events s WHERE s.stream = 'name/' || account AND s.seq = last_listed + 1;
    -- A person without a Slack account has no event, so only the configuration shows that they got the name.
    IF unlisted_at IS NOT NULL AND EXISTS (
        SELECT FROM (SELECT h.version, lead(h.since, 1, 'infinity') OVER (ORDER BY h.sequence) AS until FROM audit.config_history h) h
        JOIN audit.config_versions v USING (version), jsonb_array_elements(v.settings->'people') person
        WHERE h.until > unlisted_at AND person->>'name' = listed AND strpos(person::text, '"' || substr(account, length('slack:') + 1) || '"') = 0
    ) THEN
        RETURN NULL;
    END IF;
    RETURN account;
END $$;
COMMENT ON FUNCTION account_of(text) IS 'The stored name of the one Slack account that has had a name under people. It is null if the name has also been another person''s.';
ALTER FUNCTION account_of(text) OWNER TO countersign_owner;
REVOKE EXECUTE ON FUNCTION account_of(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION account_of(text) TO countersign_app, countersign_views;

CREATE OR REPLACE FUNCTION audit.person(stored text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT coalesce(s.data->>'listed_as', (s.data->>'name') || ' (' || substr(s.stream, length('name/') + 1) || ')') FROM public.service_events s
        WHERE s.stream = (SELECT 'name/' || coalesce(public.account_of(stored), stored)) COLLATE "default" AND s.type = 'person.named' AND s.seq IS NOT NULL
        ORDER BY s.seq DESC LIMIT 1), stored)
$$;
COMMENT ON FUNCTION audit.person(text) IS 'The one name of the person with a stored name, also a former one: their name under people, or else their name in Slack with their stored name after it.';

-- A callback stays delivered if a repeat fails, so its last attempt need not be the one that delivered it.
CREATE OR REPLACE VIEW audit.deliveries WITH (security_barrier) AS
SELECT d.message_id AS message, d.ticket_id AS ticket, t.caller, d.event_type AS event,
    substring(d.url FROM '^[a-z]+://(?:[^/?#@]*@)?([^/?#]+)') AS receiver, d.state, d.attempts, d.created_at,
    CASE WHEN d.state = 'pending' THEN coalesce((
        SELECT CASE e.type WHEN 'ticket.redelivery_requested' THEN e.at ELSE last.next_at END FROM public.audit_events e
        WHERE e.ticket_id = d.ticket_id AND e.seq > d.seq AND e.data->'delivery'->'seq' = to_jsonb(d.seq)
        ORDER BY e.seq DESC LIMIT 1), d.created_at) END AS next_attempt_at,
    last.at AS last_attempt_at, nullif(last.status, 0) AS last_status, nullif(last.class, '') AS last_error,
    CASE WHEN d.state <> 'delivered' THEN NULL WHEN last.status BETWEEN 200 AND 299 THEN last.at ELSE (
        SELECT coalesce(max(e.at), last.at) FROM public.audit_events e
        WHERE e.ticket_id = d.ticket_id AND e.type = 'ticket.callback_delivered' AND e.data->'delivery'->'seq' = to_jsonb(d.seq)) END - d.created_at AS delivered_after
FROM public.deliveries d JOIN public.tickets t ON t.id = d.ticket_id
LEFT JOIN LATERAL (
    SELECT a.at, a.status, a.class, a.next_at FROM public.delivery_attempts a WHERE a.ticket_id = d.ticket_id AND a.seq = d.seq ORDER BY a.number DESC LIMIT 1
) last ON true;

GRANT SELECT (callback_seq) ON tickets TO countersign_views;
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
    t.problem->>'code' AS problem, t.problem->>'detail' AS problem_detail,
    CASE WHEN t.callback_state = 'exhausted' AND EXISTS (SELECT FROM public.deliveries d WHERE d.ticket_id = t.id AND d.seq = t.callback_seq AND d.state = 'delivered' OFFSET 0)
        THEN 'delivered' ELSE t.callback_state END AS callback,
    c.digest, p.plan->>'policy_digest' AS policy_digest
FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id,
    LATERAL (SELECT coalesce(t.amended_plan, c.plan) AS plan, coalesce(jsonb_array_length(coalesce(t.amended_plan, c.plan)->'stages'), 0) AS stages) p;

COMMIT;
