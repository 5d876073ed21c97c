package console

import "countersign/approvals"

// addedRules says which rules a plan has besides the exact one, and why. It is "" for most plans.
func addedRules(p approvals.Plan) string {
	if p.Action == approvals.ActionDeny { // the reason is that of a denial
		return ""
	}
	return p.Reason
}
