package interact

import (
	"strings"

	"countersign/approvals"
	"countersign/internal/slack/refusal"
	"countersign/internal/slack/render"
	"countersign/policy"
)

// withAdvice appends why the user is not an approver, and who can change that, to the text of such a refusal.
func (p *interaction) withAdvice(text string, refused *approvals.Error) string {
	switch {
	case refused.Code != approvals.CodeNotApprover || p.ticket.ID == "":
		return text
	case p.refusal != nil:
		return strings.TrimSpace(text + " " + p.advice)
	}
	return strings.TrimSpace(text + " " + refusal.Advice(p.config, p.ticket, p.actor.Name, p.action() == render.ActionBreakGlass))
}

// accountAdvice says who can help a user whose Slack account may not act. It names no one, because the user may be an
// outsider.
func accountAdvice(u policy.SlackUser) string {
	switch {
	case u.ID == "" || u.Bot:
		return ""
	case u.Deleted || u.Guest || u.Invited || u.Stranger:
		return " Only full members of the workspace can decide. A Slack admin can make you one."
	}
	return " A Countersign operator can add your workspace."
}
