package doctor

import (
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy"
)

// checkRequesters warns of settings that keep a requester from acting, or prove less about them than they seem to. They
// are not warnings of the configuration, because --strict would then refuse a file that an earlier release accepts.
func (d *doctor) checkRequesters() {
	for _, found := range d.config.GlassBlockers() {
		added, later, setting := found[0], found[1], found[2]
		lost := "no one can break the glass of rule " + later
		if setting == "own_calls" {
			lost += " on their own call"
		}
		d.warn(fmt.Sprintf("rule %s has continue and no %s, so while it applies, %s", added, setting, lost), "if that is not intended, give it "+setting+" too")
	}
	for _, caller := range d.config.Callers {
		for _, l := range caller.Logins {
			d.checkCallerLogin(caller.Name, l)
		}
	}
}

func (d *doctor) checkCallerLogin(caller string, l policy.CallerLogin) {
	if strings.HasPrefix(l.Requester, "actor") && l.Claims["run_attempt"] != "1" {
		d.warn("a login of caller "+caller+" takes its requester from "+l.Requester+", which stays the same when another person runs the job again, "+
			"so that person can approve their own run", `add run_attempt: "1" to its claims`)
	}
}

// checkLeavers reports the callers whose people are inactive, or could be without Countersign noticing.
func (d *doctor) checkLeavers() {
	dir := d.config.With(d.slackFacts).Directory()
	for _, c := range d.config.Callers {
		switch {
		case c.Person != "" && dir.Inactive[c.Person] != "":
			d.warn(fmt.Sprintf("the keys of caller %s do not work: %s is inactive, because %s", c.Name, c.Person, dir.Inactive[c.Person]), "remove the caller")
		case c.Person != "" && (dir.People[c.Person].Slack == "" || !d.config.Slack.Configured()):
			d.warn(fmt.Sprintf("%s has no Slack account in the configuration, so the keys of caller %s keep working after they leave", c.Person, c.Name),
				"add slack to their entry under people")
		case dir.Ownerless(c.Name):
			d.warn(fmt.Sprintf("all owners of caller %s are inactive, and it keeps working", c.Name), "give it an active owner, or remove it")
		}
	}
}

// usesForms reports whether a group is one of those that a form is for.
func usesForms(c *policy.Config, group string) bool {
	return slices.ContainsFunc(c.Forms, func(f policy.Form) bool { return slices.Contains(f.For, group) })
}

// reportFormGroup reports how many members of a user group can use its forms.
func (x *slackChecker) reportFormGroup(dir approvals.Directory, g policy.Group) {
	facts, people := x.facts.Groups[g.SlackUsergroup], len(dir.Members([]string{g.Name}))
	what := fmt.Sprintf("group %s (@%s): %d of %d in Slack can use its forms", g.Name, facts.Handle, people, len(facts.Members))
	switch {
	case people == len(facts.Members):
		x.ok(what)
	case g.Enroll:
		x.warn(what, "the others are guests, bots or deactivated, or share a mailbox with another person")
	default:
		x.warn(what, "set enroll: true, or list the others under people")
	}
}
