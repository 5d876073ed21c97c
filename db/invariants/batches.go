package invariants

// sharedCards selects the cards c of a page's tickets that are shown in the message of a card f.
const sharedCards = `SELECT DISTINCT c.ticket_id FROM cards c JOIN cards f ON f.handle = c.batch
	JOIN tickets t ON t.id = c.ticket_id JOIN calls p ON p.ticket_id = c.ticket_id
	JOIN tickets ft ON ft.id = f.ticket_id JOIN calls fp ON fp.ticket_id = f.ticket_id
	WHERE c.ticket_id > $1 AND c.ticket_id <= $2 AND c.batch <> '' AND `

// wronglyBatched selects the tickets that share a message with another caller, rule, stage or destination, or that were
// submitted under a rule that needs a typed code or a passkey.
const wronglyBatched = sharedCards + `((t.caller, p.plan->'rule', c.stage, c.channel) IS DISTINCT FROM (ft.caller, fp.plan->'rule', f.stage, f.channel)
	OR p.plan->>'confirm' = 'code' OR jsonb_path_exists(p.plan, '$.stages[*].assurance'))`

// batchedWithoutMessage selects the waiting tickets whose batch has no message, and no post that is pending or failed.
// A ticket that was reopened is exempt: its post may have been dropped while it was approved.
const batchedWithoutMessage = sharedCards + `t.state IN ('pending', 'needs_info') AND t.stage = c.stage AND f.ts = '' AND c.frozen = ''
	AND t.stage_since <= c.created_at AND NOT EXISTS (SELECT FROM slack_outbox o WHERE o.handle = f.handle AND o.kind = 'card' AND o.state <> 'dropped')`
