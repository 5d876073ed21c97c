package policy

import (
	"regexp"
	"slices"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/policy/yamlfile"
)

// schedulePattern matches the ID of a schedule. It also matches that of a Slack user group, so fixtures use it for both.
var schedulePattern = regexp.MustCompile(`^[A-Z0-9]{2,64}$`)

// canonicalPagerDuty returns what decides who is on call, for the digest. It is nil without a pagerduty section.
func canonicalPagerDuty(p PagerDuty) []string {
	if p.Token.IsZero() {
		return nil
	}
	return []string{p.APIURL, p.Token.Ref()}
}

// groupSchedule decodes the pagerduty field of a group.
func (d *decoder) groupSchedule(g *groupDraft) yamlfile.Field {
	return func(n ast.Node) {
		d.Object(n, "pagerduty", yamlfile.Fields{
			"schedule": d.Matching(&g.schedule, schedulePattern, "schedule must be the id of a PagerDuty schedule, such as P123ABC, not its name"),
		}, "schedule")
	}
}

// liveID returns the ID under which a group's members are fetched, or "" if they are listed.
func (g groupDraft) liveID() string {
	if g.schedule.Text != "" {
		return extid.Group(g.schedule.Text)
	}
	return g.live.Text
}

// checkSchedule checks a PagerDuty group. It cannot hold a role, because roles are not checked against fresh data.
func (d *decoder) checkSchedule(g groupDraft) {
	if g.schedule.Text == "" {
		return
	}
	if !d.sections["pagerduty"] {
		d.Problem(g.schedule.At, "add the section pagerduty: {token: env:PAGERDUTY_TOKEN}", "a PagerDuty schedule needs an API token")
	}
	for _, w := range slices.Concat(d.draft.operators, d.draft.auditors) {
		if w.Text == g.name.Text {
			d.Problem(w.At, "list people or another group", "the PagerDuty group %q can approve calls, but cannot be an operator or auditor", w.Text)
		}
	}
}

// Schedules returns the sorted IDs of the PagerDuty schedules that the configured groups refer to.
func (c *Config) Schedules() []string {
	var out []string
	for _, g := range c.Groups {
		if g.PagerDutySchedule != "" {
			out = append(out, g.PagerDutySchedule)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// onCall returns the people whose e-mail address is on a schedule.
func (c *Config) onCall(schedule SlackGroup) []string {
	out := []string{}
	for _, email := range schedule.Members {
		if i, known := c.byEmail[approvals.Address(email)]; known {
			out = append(out, c.People[i].Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
