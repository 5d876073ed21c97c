package invariants

// uncoveredGrantUses selects the tickets that were approved by a grant, unless the grant's own events agree. The grant
// must have the same terms and caller, and the same rule and upstream, or for a run a cover with those and the method. It
// must have counted the ticket under its number. It must not have ended before a send intent, except at its limit of calls.
// A grant that retention deleted cannot be checked.
const uncoveredGrantUses = `SELECT t.id FROM tickets t JOIN calls c ON c.ticket_id = t.id
	JOIN ticket_events u ON u.ticket_id = t.id AND u.seq = 2 AND u.type = 'ticket.approved'
	CROSS JOIN LATERAL (SELECT (u.data->'grant'->>'id') COLLATE "C" AS id) g
	WHERE t.id > $1 AND t.id <= $2 AND t.grant_state IS NOT NULL AND g.id <> t.id AND g.id >= coalesce((SELECT max(before) FROM retentions), '')
	AND (NOT EXISTS (SELECT FROM tickets o JOIN calls oc ON oc.ticket_id = o.id JOIN ticket_events a ON a.ticket_id = o.id
			WHERE o.id = g.id AND a.type IN ('ticket.approved', 'ticket.executing') AND a.data->'grant' = (u.data->'grant') - 'used'
			AND o.caller = t.caller AND ((oc.upstream, oc.plan->'rule') = (c.upstream, c.plan->'rule')
				OR EXISTS (SELECT FROM jsonb_array_elements(oc.plan->'run'->'covers') cover WHERE cover->'rule' = c.plan->'rule'
					AND cover->'upstreams' ? c.upstream AND coalesce(cover->'methods' ? c.method, true))))
		OR NOT EXISTS (SELECT FROM ticket_events n WHERE n.ticket_id = g.id AND n.type = 'ticket.grant_used'
			AND n.data->'grant_use' = jsonb_build_object('ticket_id', t.id, 'number', u.data->'grant'->'used'))
		OR EXISTS (SELECT FROM ticket_events ended JOIN ticket_events sent ON sent.at > ended.at
			WHERE ended.ticket_id = g.id AND ended.type = 'ticket.grant_ended' AND ended.data->'grant_end'->>'state' <> 'exhausted'
			AND sent.ticket_id = t.id AND sent.type = 'ticket.executing' AND sent.data->'reason' IS NULL
			AND NOT EXISTS (SELECT FROM ticket_events r WHERE r.ticket_id = t.id AND r.type = 'ticket.reopened' AND r.seq < sent.seq)))`
