package pg

// Finding selects the newest finding of a ticket t, or null. Few tickets have one, and the count is cheaper than the function.
const Finding = `(CASE WHEN ` + Findings + ` > 0 THEN newest_finding(t.id) END)`

// Findings selects account.Findings of a ticket t.
const Findings = `(CASE WHEN t.finished_at IS NULL THEN 0
	ELSE (SELECT count(*) FROM findings f WHERE f.stream = ('ticket/' || t.id) COLLATE "default") END)`
