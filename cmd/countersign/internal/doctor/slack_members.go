package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy"
)

// checkMembers names the approvers who are not in their stage's channel, and hear of its requests in no other way.
func (x *slackChecker) checkMembers(ctx context.Context) {
	config := x.config.With(x.facts)
	dir, asked := config.Directory(), make(map[string]map[string]bool) // by channel
	for _, r := range rulesAndRuns(config) {
		for _, s := range r.Stages {
			if name := cmp.Or(s.Channel, config.Slack.Channel); name != "" && !s.Direct {
				asked[name] = onlyInChannel(config, s, asked[name])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		channel := x.channels[name]
		if channel.ID == "" || channel.Direct || len(asked[name]) == 0 { // checkChannels has reported a missing one
			continue
		}
		members, err := x.channelMembers(ctx, channel.ID)
		if err != nil {
			x.warn(fmt.Sprintf("cannot tell whether the approvers are in %s: %s", name, err), remedy(err, "try again"))
			continue
		}
		var missing []string
		for _, person := range approvals.Names(asked[name]) {
			if !slices.Contains(members, dir.SlackID(person)) {
				missing = append(missing, dir.DisplayName(person))
			}
		}
		if len(missing) > 0 {
			x.warn(fmt.Sprintf("these approvers are not in %s and get no direct message, so they do not hear of its requests: %s", name, strings.Join(missing, ", ")),
				"invite them to the channel, or set direct: true in the stage's notify")
		}
	}
}

// onlyInChannel adds the approvers of a stage who have a Slack account, and get no mail, to a set. The set may be nil.
func onlyInChannel(c *policy.Config, s approvals.Stage, people map[string]bool) map[string]bool {
	if people == nil {
		people = make(map[string]bool)
	}
	dir := c.Directory()
	for _, set := range s.Need {
		for person := range dir.Members(set.From) {
			if mailed := s.Email && dir.People[person].Email != ""; !mailed && dir.SlackID(person) != "" {
				people[person] = true
			}
		}
	}
	return people
}
