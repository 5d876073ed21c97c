package policy

import (
	"time"

	"countersign/approvals"
)

// whyOrphaned says why a ticket can no longer be sent for its requester or its caller, or returns "".
func (c *Config) whyOrphaned(t approvals.Ticket) string {
	accounts := c.directory.Register
	if accounts.Lost(t.CreatedAt) && len(t.Plan.Stages) > 0 {
		return "the register of accounts was lost after this call was submitted"
	}
	if to := accounts.RenamedTo(t.OnBehalfOf, t.CreatedAt); to != "" {
		return "its requester " + t.OnBehalfOf + " was renamed to " + to
	}
	if !c.knowsRequester(t.OnBehalfOf) || !accounts.Had(t.OnBehalfOf, t.CreatedAt) {
		return noPerson
	}
	if _, known := c.Caller(t.Caller); !known {
		return noCaller
	}
	return c.Leaver(t)
}

// Reassess returns what the current people and callers mean for a waiting ticket. It ends one that can no longer be sent,
// so that no one approves it in vain.
func (c *wholeConfig) Reassess(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	if why := c.whyOrphaned(t); why != "" {
		return t.EndForLeaver(why, now)
	}
	return t.Reassess(c.directory, now)
}
