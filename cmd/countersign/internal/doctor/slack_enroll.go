package doctor

import (
	"context"
	"fmt"
	"slices"

	"countersign/cmd/countersign/internal/term"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// lookUpMembers looks up the members of enrolling user groups, because only a known account is enrolled.
func (x *slackChecker) lookUpMembers(ctx context.Context) {
	if x.config.Enrolls() && !slices.Contains(x.id.Scopes, "users:read.email") {
		x.warn("the scope users:read.email is missing; enrolled people have no e-mail address, so on_behalf_of, logins and PagerDuty cannot find them by it",
			remedies["missing_scope"])
	}
	for _, g := range x.config.Groups {
		members := x.facts.Groups[g.SlackUsergroup].Members
		for i, id := range members {
			if _, known := x.facts.Users[id]; known || !g.Enroll {
				continue
			}
			if i%peopleEvery == 0 {
				x.progress(fmt.Sprintf("checking the members of %s: %d of %d", g.Name, i, len(members)))
			}
			var got webapi.UserFacts
			err := x.retry(ctx, func() (err error) { got, err = x.client.UserInfo(ctx, id); return err })
			switch {
			case errorCode(err) == "user_not_found":
			case err != nil:
				x.fail(fmt.Sprintf("cannot look up the members of group %s: %s", g.Name, err), remedy(err, "try again"))
				return
			default:
				x.remember(got)
			}
		}
	}
}

// reportEnrolled reports how many members of an enrolling group can approve, and why the others cannot.
func (x *slackChecker) reportEnrolled(with *policy.Config, g policy.Group, approvers int) {
	facts := x.facts.Groups[g.SlackUsergroup]
	what := fmt.Sprintf("group %s (@%s)", g.Name, facts.Handle)
	x.ok(fmt.Sprintf("%s: %s in Slack, %d can approve", what, term.Plural(len(facts.Members), "account", "accounts"), approvers))
	for _, id := range facts.Members {
		u, known := x.facts.Users[id]
		if why := with.SlackRefusal(u); known && why != "" {
			x.warn(fmt.Sprintf("%s: %s cannot approve, because %s", what, id, why), "remove the account from the user group")
		} else if why := with.EnrollRefusal(id); why != "" {
			x.warn(fmt.Sprintf("%s: %s is not enrolled", what, id), why)
		}
	}
}
