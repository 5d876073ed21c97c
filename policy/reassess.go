package policy

import (
	"time"

	"countersign/approvals"
	"countersign/approvals/outcome"
)

// whyUnsendable says why a ticket's call cannot be sent for its requester or its caller, or returns "".
func (c *Config) whyUnsendable(t approvals.Ticket) (outcome.Cause, string) {
	if cause, why := c.whyEnded(t); why != "" {
		return cause, why
	}
	if !c.hasRequester(t) {
		return outcome.PolicyTightened, noPerson
	}
	if _, known := c.Caller(t.Caller); !known {
		return outcome.PolicyTightened, noCaller
	}
	return "", ""
}

// whyEnded is the part of whyUnsendable that undoing an edit cannot change.
func (c *Config) whyEnded(t approvals.Ticket) (outcome.Cause, string) {
	hasPeople := len(t.Plan.Stages) > 0 || !c.hasRequester(t)
	if c.directory.Register.Lost(t.CreatedAt) && hasPeople {
		return outcome.PolicyTightened, "the register of accounts was lost after this call was submitted"
	}
	if why := c.leaver(t); why != "" && c.hasRequester(t) {
		return outcome.RequesterInactive, why
	}
	return "", ""
}

// hasRequester reports whether a ticket's on_behalf_of is empty, or still names the person whom it named at the submit.
func (c *Config) hasRequester(t approvals.Ticket) bool {
	return c.knowsRequester(t.OnBehalfOf) && c.directory.Register.Had(t.OnBehalfOf, t.CreatedAt)
}

// Missing names what the configuration lacks for a ticket, such as "caller payroll" or "requester ana". It returns "" if
// nothing is missing, or if the ticket must end anyway. [Config.Today] denies such an orphan, so let it wait instead.
func (c *Config) Missing(t approvals.Ticket) string {
	_, hasCaller := c.Caller(t.Caller)
	hasRequester := c.hasRequester(t)
	_, ended := c.whyEnded(t)
	accounts, requester := c.directory.Register, "requester "+t.OnBehalfOf
	switch {
	case hasCaller && hasRequester, ended != "":
		return ""
	case hasRequester:
		return "caller " + t.Caller
	case accounts.RenamedTo(t.OnBehalfOf, t.CreatedAt) != "":
		return requester + ", who was renamed to " + accounts.RenamedTo(t.OnBehalfOf, t.CreatedAt)
	case accounts.PassedOn(t.OnBehalfOf, t.CreatedAt):
		return requester + ", whose name has passed to other accounts"
	}
	return requester
}

// Reassess returns what the current people and callers mean for a waiting ticket. It ends one that can never be sent, and
// stalls an orphan, so that no one approves either in vain.
func (c *Config) Reassess(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	if cause, why := c.whyEnded(t); why != "" {
		return t.EndUnsendable(cause, why, now)
	}
	return t.ReassessOrphan(c.Missing(t), c.directory, now)
}

// GrantOver is [approvals.Ticket.GrantOver] under this configuration. An orphan's standing approval or run only expires,
// because each use is checked by itself. But a run ends without its person, whose command could name another requester.
func (c *Config) GrantOver(t approvals.Ticket, now time.Time) *approvals.GrantEnd {
	end := t.GrantOver(c.directory, c.Today(t), now)
	invalid := end != nil && end.State == approvals.GrantInvalid && t.ShreddedAt.IsZero()
	lacksPerson := t.Plan.Run != nil && !c.hasRequester(t)
	if invalid && c.Missing(t) != "" && !lacksPerson {
		return nil
	}
	return end
}
