-- Lets an approved call wait for another attempt, keeps the order of calls, and says why a call waits.
BEGIN;

CREATE OR REPLACE FUNCTION attempt_events(ticket text) RETURNS jsonb LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
    RETURN (SELECT jsonb_agg(jsonb_build_object('type', e.type, 'at', e.at, 'data', e.data) ORDER BY e.seq)
        FROM public.audit_events e WHERE e.ticket_id = ticket AND e.type IN ('ticket.executing', 'ticket.claim_released'));
END $$;
COMMENT ON FUNCTION attempt_events(text) IS 'The events that start and end the attempts of a ticket''s call, oldest first.';
REVOKE EXECUTE ON FUNCTION attempt_events(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION attempt_events(text) TO countersign_app;

CREATE TABLE IF NOT EXISTS call_order (
    ticket_id text COLLATE "C" PRIMARY KEY,
    upstream  text NOT NULL,
    lane      text,
    ready_at  timestamptz NOT NULL,
    due_at    timestamptz
);
COMMENT ON TABLE call_order IS 'An index of the unfinished calls that people approved singly or in a batch. A row whose ticket has moved on has no effect.';
COMMENT ON COLUMN call_order.lane IS 'The queue of the calls with the same upstream, path and query; null unless the method is PUT, PATCH or DELETE.';
COMMENT ON COLUMN call_order.ready_at IS 'The call''s place in the order: when it was approved, or its scheduled time.';
COMMENT ON COLUMN call_order.due_at IS 'The earliest time of its next attempt; null for at once.';
CREATE INDEX IF NOT EXISTS call_order_by_lane ON call_order (lane, ready_at, ticket_id) WHERE lane IS NOT NULL;
CREATE INDEX IF NOT EXISTS call_order_by_upstream ON call_order (upstream, ready_at, ticket_id);

INSERT INTO call_order (ticket_id, upstream, lane, ready_at)
SELECT t.id, c.upstream,
    CASE WHEN c.method IN ('PUT', 'PATCH', 'DELETE')
        THEN 'order/' || encode(sha256(convert_to(c.upstream || ' ' || c.path || '?' || c.query, 'UTF8')), 'hex') END,
    greatest(t.approved_at, c.not_before)
FROM tickets t JOIN calls c ON c.ticket_id = t.id
WHERE t.state IN ('approved', 'executing') AND NOT c.plan ? 'run' AND EXISTS (SELECT FROM decisions d WHERE d.ticket_id = t.id)
ON CONFLICT DO NOTHING;

CREATE TABLE IF NOT EXISTS call_delays (
    ticket_id   text COLLATE "C" PRIMARY KEY,
    approved_at timestamptz NOT NULL,
    epoch       bigint NOT NULL,
    reason      text NOT NULL,
    announce_at timestamptz
);
COMMENT ON TABLE call_delays IS 'Why a worker last could not start a call. A row holds while its ticket has the same approved_at and epoch.';
COMMENT ON COLUMN call_delays.announce_at IS 'When to redraw the ticket''s cards; null once that is done. A short wait causes no redraw.';
CREATE INDEX IF NOT EXISTS call_delays_to_announce ON call_delays (announce_at) WHERE announce_at IS NOT NULL;

GRANT SELECT, INSERT, UPDATE, DELETE ON call_order, call_delays TO countersign_app;
COMMIT;
