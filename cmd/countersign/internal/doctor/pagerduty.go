package doctor

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/cmd/countersign/internal/service"
	"countersign/policy"
)

// checkPagerDuty checks that each schedule can be read, and that the users on call are people.
func (d *doctor) checkPagerDuty(ctx context.Context) {
	client := service.PagerDutyClient(d.config.PagerDuty, d.opts.Now)
	for _, g := range d.config.Groups {
		if g.PagerDutySchedule == "" {
			continue
		}
		what := fmt.Sprintf("group %s (schedule %s)", g.Name, g.PagerDutySchedule)
		emails, err := client.OnCall(ctx, g.PagerDutySchedule)
		switch {
		case err != nil:
			d.fail(what+": "+err.Error(), "its members cannot approve; check pagerduty.token, pagerduty.api_url and the schedule's id")
		case len(emails) == 0:
			d.fail(what+": no one is on call", "check the schedule's id, that it has no gap now, and that an escalation policy uses it")
		default:
			d.reportOnCall(what, g, emails)
		}
	}
}

// reportOnCall reports, for each user on call, which person they are.
func (d *doctor) reportOnCall(what string, g policy.Group, emails []string) {
	id := extid.Group(g.PagerDutySchedule)
	for _, email := range emails {
		facts := policy.Facts{Users: d.slackFacts.Users, Groups: map[string]policy.SlackGroup{id: {ID: id, Members: []string{email}}}}
		maps.Copy(facts.Groups, d.slackFacts.Groups)
		dir := d.config.With(facts).Directory()
		switch people := approvals.Names(dir.Members([]string{g.Name})); {
		case len(people) > 0:
			d.ok(fmt.Sprintf("%s: %s is on call, as %s", what, email, strings.Join(people, ", ")))
		case d.config.Enrolls() && d.slackFacts.Users == nil:
			d.warn(what+": "+email+" is on call and is not listed under people", "check the area slack too, to see whether they are enrolled")
		default:
			d.fail(what+": "+email+" is on call, but is not an active person", "add the address under people, or add the user to a Slack user group with enroll: true")
		}
	}
}
