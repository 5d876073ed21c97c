package render

import (
	"slices"
	"strings"
)

// notifying returns the end of a message's text, which mentions the approvers. Slack does not say that a
// mention in the blocks notifies anyone. A direct message notifies its reader anyway.
func (v View) notifying(approvers []string) string {
	mentions := slices.DeleteFunc(approvers, func(who string) bool { return !strings.HasPrefix(who, "<") })
	if len(mentions) == 0 || v.Reader != "" {
		return ""
	}
	return ". Waiting for " + list(mentions, "")
}

// Mentioned returns the Slack ids of the awaited people whom the open card of a view notifies, also through a user group.
func Mentioned(v View) (ids []string) {
	v = v.withStory()
	shown := v.mentionedIDs()
	groups := slices.DeleteFunc(v.userGroups(), func(name string) bool { return !slices.Contains(shown, v.Ticket.Plan.Live[name]) })
	members := v.dir().Members(groups)
	for _, name := range v.story().WaitingFor {
		if id := v.Directory.SlackID(name); members[name] || slices.Contains(shown, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
