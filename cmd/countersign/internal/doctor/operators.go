package doctor

import (
	"slices"
	"strings"

	"countersign/policy"
)

// checkOperators fails if no one could halt calls. A login from Slack does not count, because it has no roles.
func (d *doctor) checkOperators() {
	c := d.config
	if d.slackFacts.Groups != nil {
		c = c.With(d.slackFacts)
	}
	keys, inactive := c.PersonalKeys(d.opts.Now()), c.Directory().Inactive
	var able []string
	for _, p := range c.People {
		if inactive[p.Name] == "" && (len(keys[p.Name]) > 0 || c.HasLogin(p)) {
			able = append(able, p.Name)
		}
	}
	byClaim := slices.ContainsFunc(c.Logins(), func(l policy.Login) bool { return l.ClientID != "" && l.Roles != nil && len(l.Roles.Operators) > 0 })
	unread := slices.ContainsFunc(c.Groups, func(g policy.Group) bool {
		return slices.Contains(c.Operators, g.Name) && (g.PagerDutySchedule != "" || g.SlackUsergroup != "" && d.slackFacts.Groups == nil)
	})
	const do = "make a key with countersign keys new --person, and list its holder under people and operators"
	switch operators := slices.DeleteFunc(slices.Clone(able), func(name string) bool { return !c.Operator(name) }); {
	case len(operators) > 0:
		d.ok("operators who can sign in: " + strings.Join(operators[:min(len(operators), 10)], ", "))
	case len(able) > 0 && byClaim:
		d.ok("operators get their role from an identity provider")
	case len(able) > 0 && unread:
		d.warn("whether an operator can sign in depends on the members of a Slack group or a schedule", do)
	default:
		d.fail("no operator can sign in, so no one can halt calls or resolve unknown outcomes", do)
	}
}
