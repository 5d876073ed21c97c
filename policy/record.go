package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/policy/yamlfile"
)

// RecordAccess is the value of [Rule].Record for "record: access".
const RecordAccess = "access"

// RecordsAccess reports whether a proxied call with this plan gets an access record instead of a ticket. A request body,
// a rule's success_when and a receipt for the upstream each need a ticket.
func (c *Config) RecordsAccess(plan approvals.Plan, call approvals.Call) bool {
	if plan.Action != approvals.ActionAllow || len(call.Body) > 0 || plan.SuccessWhen != "" {
		return false
	}
	rules := slices.DeleteFunc(c.rulesOf(plan), func(r Rule) bool { return r.Continue })
	upstream, _ := c.Upstream(call.Upstream)
	return len(rules) > 0 && !upstream.Receipt && !slices.ContainsFunc(rules, func(r Rule) bool { return r.Record != RecordAccess })
}

// setRecord checks and applies the field record. The default, ticket, leaves the rule and its digest as they are.
func (d *decoder) setRecord(r *ruleDraft, record yamlfile.Word) {
	if record.Text != RecordAccess {
		return
	}
	r.Record = RecordAccess
	writes := func(method string) bool { return method != "GET" && method != "HEAD" }
	switch {
	case r.Action != approvals.ActionAllow:
		d.Problem(record.At, "remove record", "record: access applies only to rules with action: allow")
	case r.SuccessWhen != "":
		d.Problem(record.At, "remove one of them", "success_when decides how a ticket ends, and a rule with record: access opens none")
	case len(r.Report) > 0:
		d.Problem(record.At, "remove one of them", "a report is a part of a ticket, and a rule with record: access opens none")
	case r.Budget != nil:
		d.Problem(record.At, "remove one of them", "a budget counts tickets, and a rule with record: access opens none")
	case len(r.Match.Methods) == 0 || slices.ContainsFunc(r.Match.Methods, writes):
		d.Problem(record.At, "set match.methods to [GET, HEAD], and allow other methods in another rule", "record: access applies only to GET and HEAD")
	}
}
