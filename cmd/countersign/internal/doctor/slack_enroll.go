package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/slack/webapi"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// lookUpMembers looks up the members of the user groups. Only a known account is enrolled, matched by its address or
// refused.
func (x *slackChecker) lookUpMembers(ctx context.Context) {
	if x.config.HasUnlistedPeople() && !slices.Contains(x.id.Scopes, "users:read.email") {
		x.warn("the scope users:read.email is missing; people who are not listed have no e-mail address, so on_behalf_of, logins and PagerDuty cannot find them by it",
			remedies["missing_scope"])
	}
	for _, g := range x.config.Groups {
		members := x.facts.Groups[g.SlackUsergroup].Members
		for i, id := range members {
			if i%peopleEvery == 0 {
				x.progress(fmt.Sprintf("checking the members of %s: %d of %d", g.Name, i, len(members)))
			}
			got, err := x.user(ctx, id)
			if isUnknownUser(err) {
				got, err = webapi.UserFacts{ID: id, Deleted: true}, nil // as the service treats it
			}
			if err != nil {
				x.fail(fmt.Sprintf("cannot look up the members of group %s: %s", g.Name, err), remedy(err, "try again"))
				return
			}
			x.remember(got)
		}
	}
}

// reportEnrolled reports how many members of an enrolling group can approve, and why the others cannot.
func (x *slackChecker) reportEnrolled(with *policy.Config, g policy.Group, approvers int) {
	facts := x.facts.Groups[g.SlackUsergroup]
	x.ok(fmt.Sprintf("group %s (@%s): %s in Slack, %d can approve", g.Name, facts.Handle, plural.Count(len(facts.Members), "account", "accounts"), approvers))
	x.reportSkipped(with, g)
}

// reportTeam reports a user group whose members have no right through it. It may name their manager.
func (x *slackChecker) reportTeam(g policy.Group) {
	facts := x.facts.Groups[g.SlackUsergroup]
	text := fmt.Sprintf("group %s (@%s): %s in Slack; no rule asks them", g.Name, facts.Handle, plural.Count(len(facts.Members), "account", "accounts"))
	if g.Manager != "" {
		text += ", and their manager is " + g.Manager
	}
	x.ok(text)
}

// checkManagers reports the members of user groups who have no manager because their groups name several.
func (x *slackChecker) checkManagers(dir approvals.Directory) {
	for _, person := range slices.Sorted(maps.Keys(dir.Managers)) {
		if named := dir.Managers[person]; len(named) > 1 {
			x.warn(fmt.Sprintf("%s has no manager, because their groups name different ones: %s", dir.DisplayName(person), strings.Join(named, ", ")),
				"list them under people, with slack: "+dir.SlackID(person)+" and manager")
		}
	}
}

// hasRights reports whether a rule asks a group, or its members are operators or auditors.
func hasRights(c *policy.Config, group string) bool {
	asks := func(r policy.Rule) bool {
		return slices.Contains(approvals.Plan{Stages: r.Stages, BreakGlass: r.BreakGlass}.Asks(), group)
	}
	return slices.ContainsFunc(rulesAndRuns(c), asks) || slices.Contains(c.Operators, group) || slices.Contains(c.Auditors, group)
}

// reportSkipped names each member of a user group whose account or address does not count, and says why.
func (x *slackChecker) reportSkipped(with *policy.Config, g policy.Group) {
	facts, dir := x.facts.Groups[g.SlackUsergroup], with.Directory()
	for _, id := range facts.Members {
		u, known := x.facts.Users[id]
		if !known { // lookUpMembers has reported the failure
			continue
		}
		what := fmt.Sprintf("group %s (@%s): %s", g.Name, facts.Handle, id)
		whose := ""
		if u.Name != "" {
			whose = fmt.Sprintf(" (%s)", u.Name)
		}
		person, isPerson := dir.BySlack(id)
		unconfirmed := u.Email != "" && !u.EmailConfirmed
		switch {
		case with.SlackRefusal(u) != "":
			x.warn(what+" cannot approve, because "+with.SlackRefusal(u)+whose, "remove the account from the user group")
		case with.EnrollRefusal(id) != "":
			x.warn(what+" is not enrolled"+whose, with.EnrollRefusal(id))
		case !isPerson && unconfirmed && with.Slack.MatchEmail:
			x.warn(what+" cannot approve, because Slack has not confirmed its address"+whose, "list it under people, as slack: "+id)
		case !isPerson:
			x.warn(what+" cannot approve, because it is not listed under people"+whose, "list it as slack: "+id+", or set enroll: true")
		case dir.Inactive[person.Name] != "":
			x.warn(what+" cannot approve, because "+person.Name+"'s main account is refused"+whose, "put this account first in their slack accounts")
		case unconfirmed && person.Name == extid.Person(id):
			x.warn(what+" can approve, but Slack has not confirmed its address"+whose,
				"logins, PagerDuty and e-mail cannot find this person; list them under people, with slack and email")
		}
	}
}
