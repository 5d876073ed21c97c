package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/policy/yamlfile"
)

// Batches reports whether a ticket is listed with similar ones for a common decision. The current configuration
// decides, because batching changes only how approvers are asked. A ticket whose plan or current rule needs a typed code
// or a passkey is never batched. Neither is one with a preview, or a sensitive or opaque body, which needs a card of its own.
// Only the call's exact rule can batch it.
func (c *Config) Batches(t approvals.Ticket) bool {
	if display.HasSensitiveBody(t) || display.Mask(t).IsOpaque() {
		return false
	}
	i := slices.IndexFunc(c.Rules, func(r Rule) bool { return r.Batch && r.Name == t.Plan.Rule })
	return i >= 0 && t.Plan.Action == approvals.ActionApprove && t.Plan.Preview == nil && !namesAddedRule(t.Plan) &&
		!needsProof(t.Plan.Confirm, t.Plan.Stages) && !needsProof(c.Rules[i].Confirm, c.Rules[i].Stages)
}

// needsProof reports whether an approval needs a typed code or a passkey.
func needsProof(confirm approvals.Confirm, stages []approvals.Stage) bool {
	return confirm.Stricter(approvals.ConfirmCode) == confirm ||
		slices.ContainsFunc(stages, func(s approvals.Stage) bool { return s.Assurance != approvals.AssuranceNone })
}

// checkBatch reports a batch setting that has no effect.
func (d *decoder) checkBatch(r ruleDraft, at yamlfile.Pos, assurance yamlfile.Word) {
	switch {
	case !r.Batch:
	case len(r.stages) == 0:
		d.Problem(at, "", "batch applies only to rules with stages")
	case r.Confirm == approvals.ConfirmCode || assurance.Text == string(approvals.AssurancePasskey):
		d.Warn(at, "remove batch", "calls that need a typed code or a passkey are never batched")
	}
}
