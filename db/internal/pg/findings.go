package pg

// Finding selects the newest finding of a ticket t, or null.
const Finding = `(CASE WHEN t.finished_at IS NOT NULL THEN newest_finding(t.id) END)`

// Findings selects account.Findings of a ticket t.
const Findings = `coalesce((` + Finding + `->>'earlier')::integer + 1, 0)`
