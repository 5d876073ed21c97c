package slack

import (
	"slices"
	"strings"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/policy"
)

// refusalText words a refused click. After a lapse, the usual texts would say that a decision stands, or that others decide.
func (in *interaction) refusalText(refused *approvals.Error) string {
	if in.refusal == nil && refusal.NoOneCanDecide(in.ticket, refused.Code) {
		why := strings.TrimSuffix(refused.Message, ". "+refusal.AfterLapse)
		return render.Refusal(approvals.CodeConflict, why) + " " + refusal.AfterLapse + "."
	}
	return in.withAdvice(render.Refusal(refused.Code, refused.Message), refused)
}

// withAdvice appends why the user is not an approver, and who can change that, to the text of such a refusal.
func (in *interaction) withAdvice(text string, refused *approvals.Error) string {
	switch {
	case refused.Code != approvals.CodeNotApprover || in.ticket.ID == "":
		return text
	case in.refusal != nil:
		return strings.TrimSpace(text + " " + in.advice)
	}
	return strings.TrimSpace(text + " " + refusal.Advice(in.config, in.ticket, in.actor.Name, in.action() == render.ActionBreakGlass))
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

// unconfirmedAdvice explains why an account is not matched to the person who has its address. It returns "" if that is
// not the problem. Accounts that single sign-on created can be unconfirmed.
func unconfirmedAdvice(c *policy.Config, u policy.SlackUser) string {
	hasAddress := func(p approvals.Person) bool { return p.Slack == "" && strings.EqualFold(p.Email, u.Email) }
	if !c.Slack.MatchEmail || u.Email == "" || u.EmailConfirmed || !slices.ContainsFunc(c.People, hasAddress) {
		return ""
	}
	return "Slack has not confirmed your e-mail address, so Countersign cannot identify you by it. Ask " + refusal.Operator(c) +
		" to add your member id to your entry in people, as slack: " + u.ID + "."
}
