package interact

import (
	"strings"

	"countersign/approvals"
	"countersign/internal/refusal"
	"countersign/policy"
	"countersign/slack"
)

// withAdvice appends why the user is not an approver, and who can change that, to the text of such a refusal.
func (p *interaction) withAdvice(text string, refused *approvals.Error) string {
	if refused.Code != approvals.CodeNotApprover || p.refusal != nil || p.ticket.ID == "" {
		return text
	}
	return strings.TrimSpace(text + " " + refusal.Advice(p.config, p.ticket, p.actor.Name, p.action() == slack.ActionBreakGlass))
}

// unlistedText is the refusal for a member of the workspace who is not a person in Countersign.
func unlistedText(config *policy.Config, account string) string {
	return slack.Refusal(approvals.CodeNotApprover, "") + " " + refusal.Unlisted(config, account)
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
