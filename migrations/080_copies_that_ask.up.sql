-- Stores which values of a rule with unique only warn, and derives which tickets a person has stopped.
BEGIN;

ALTER TABLE unique_values ADD COLUMN IF NOT EXISTS asks boolean NOT NULL DEFAULT false;
ALTER TABLE unique_values ADD COLUMN IF NOT EXISTS unreadable boolean NOT NULL DEFAULT false;
COMMENT ON COLUMN unique_values.asks IS 'The rule had copies: ask at the submit, so no other ticket refuses this one.';
COMMENT ON COLUMN unique_values.unreadable IS 'The call lacks a value under copies: ask. The digest is random.';

-- The owner of the tables owns this view, so that Postgres can look a ticket up. A renamed requester is still a requester.
CREATE OR REPLACE VIEW stops AS
SELECT e.ticket_id AS ticket, e.actor_name AS person, coalesce(e.data->>'reason', '') AS reason
FROM public.audit_events e
WHERE e.actor_kind = 'person' AND (e.type = 'ticket.cancel_requested' OR e.type = 'ticket.cancelled' AND NOT e.data ? 'superseded_by')
    AND NOT EXISTS (SELECT FROM public.tickets t JOIN public.calls c ON c.ticket_id = t.id,
            jsonb_array_elements_text(coalesce(t.amended_plan, c.plan)->'excluded') requester
        WHERE t.id = e.ticket_id AND e.actor_name IN (requester, public.renamed_to(requester)) OFFSET 0);
COMMENT ON VIEW stops IS 'The cancels by a person other than a requester or an owner, whatever the ticket''s final state.';

ALTER VIEW stops OWNER TO countersign_owner;
GRANT SELECT ON stops, reversals TO countersign_app;
GRANT EXECUTE ON FUNCTION renamed_to(text) TO countersign_app;

COMMIT;
