package policy

import (
	"slices"

	"countersign/approvals"
)

// leaver says why a ticket's call must not be sent, if it is a person's own request and that person is inactive. Otherwise
// it returns "".
func (c *Config) leaver(t approvals.Ticket) string {
	caller, _ := c.Caller(t.Caller)
	person := caller.Person
	if t.Plan.Personal() {
		person = c.directory.CurrentName(t.OnBehalfOf)
	}
	if why := c.directory.Inactive[person]; why != "" {
		return "its requester " + person + " is inactive, because " + why
	}
	return ""
}

// checkCallerPerson checks the field person of a caller.
func (d *decoder) checkCallerPerson(c callerDraft, people []string) {
	if c.person.Text == "" {
		return
	}
	d.isPerson(c.person, people, "name one person")
	if c.requesters.Text != "" || slices.ContainsFunc(c.logins, func(l callerLoginDraft) bool { return l.Requester != "" }) {
		d.Problem(c.person.At, "remove requesters, and requester from its logins", "a caller with person acts for no one else")
	}
}
