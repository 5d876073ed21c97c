package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

const keepPreviews = "a preview is read with the upstream's credential. Remove full_view_only: false from the rule's preview, " +
	"or use a private channel without requesters"

// checkPreviews warns of each channel in which a requester can read previews.
func (x *slackChecker) checkPreviews(ctx context.Context) {
	config, rules := x.config.With(x.facts), make(map[string][]policy.Rule)
	for _, r := range config.Rules {
		for _, name := range previewChannels(config, r) {
			rules[name] = append(rules[name], r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		channel := x.channels[name]
		if channel.ID == "" || channel.Direct { // checkChannels has reported a missing one
			continue
		}
		members, err := x.channelMembers(ctx, channel.ID)
		if err != nil {
			x.warn(fmt.Sprintf("cannot tell who can read the previews in %s: %s", name, err), remedy(err, "try again"))
			continue
		}
		for _, r := range rules[name] {
			switch owners, others := readers(config, r, members); {
			case len(owners) > 0:
				x.warn(fmt.Sprintf("the previews of rule %s are posted in %s, where its requesters can read them: %s", r.Name, name, strings.Join(owners, ", ")), keepPreviews)
			case !channel.Private:
				x.warn(fmt.Sprintf("the previews of rule %s are posted in %s, which is public, so any requester can read them", r.Name, name), keepPreviews)
			case len(others) > 0:
				x.warn(fmt.Sprintf("the previews of rule %s are posted in %s, where people who do not approve it can read them, also for calls on their behalf: %s",
					r.Name, name, strings.Join(others, ", ")), keepPreviews)
			}
		}
	}
}

// previewChannels lists the channels whose cards show a rule's previews.
func previewChannels(c *policy.Config, r policy.Rule) (names []string) {
	if r.Preview == nil || r.Preview.FullViewOnly || r.Sensitive {
		return nil
	}
	for _, s := range r.Stages {
		names = append(names, cmp.Or(s.Channel, c.Slack.Channel), cmp.Or(s.Fallback, c.Slack.FallbackChannel))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readers returns the people among a channel's members who own a caller of a rule, and the others whom it does not ask.
func readers(c *policy.Config, r policy.Rule, members []string) (owners, others []string) {
	dir := c.Directory()
	asked := dir.Members(approvals.Plan{Stages: r.Stages, BreakGlass: r.BreakGlass}.Asks())
	for _, p := range c.People {
		switch {
		case !slices.ContainsFunc(append([]string{p.Slack}, p.Accounts...), func(id string) bool { return slices.Contains(members, id) }):
		case slices.ContainsFunc(c.Callers, func(caller policy.Caller) bool {
			return slices.Contains(caller.Owners, p.Name) && mayMatch(c, r, caller)
		}):
			owners = append(owners, p.Name)
		case !asked[p.Name] && !c.Oversees(p.Name):
			others = append(others, p.Name)
		}
	}
	return owners, others
}

func mayMatch(c *policy.Config, r policy.Rule, caller policy.Caller) bool {
	return (len(r.Match.Callers) == 0 || slices.Contains(r.Match.Callers, caller.Name)) && (r.Match.Upstream == "" || c.MayUse(caller, r.Match.Upstream))
}

// channelMembers lists the members of a channel.
func (x *slackChecker) channelMembers(ctx context.Context, channel string) ([]string, error) {
	return webapi.ListAll(ctx, x.progress, func(cursor string) ([]string, string, error) {
		return x.client.ChannelMembers(ctx, channel, cursor)
	})
}
