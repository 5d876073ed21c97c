package directory

import (
	"context"
	"maps"
	"slices"
	"time"

	"countersign/audit"
)

// PolicyChanged makes [Source.Run] record soon who is in each group under a new configuration. It does not block.
func (s *Source) PolicyChanged() {
	select {
	case s.reloads <- struct{}{}:
	default: // a tick is already due
	}
}

// recordGroups records in the audit log the members of each Slack user group, and who is inactive, if that has changed.
func (s *Source) recordGroups(ctx context.Context) error {
	j := s.join()
	if j == s.state.grouped || !j.exact.Slack.Configured() {
		return nil
	}
	recorded, err := s.store.ConfigHistory().GroupMembers(ctx, time.Time{})
	if err != nil {
		return err
	}
	for name, members := range groupMembers(j) {
		last := recorded[name]
		sameAccounts := members.UserGroup == last.UserGroup && slices.Equal(members.Accounts, last.Accounts)
		if sameAccounts && slices.Equal(members.People, last.People) {
			continue
		}
		// Another process may have seen the change first, and let a new member approve before this tick.
		if age, known := s.cache.age(key{ofGroup, members.UserGroup}); known && !sameAccounts {
			members.SeenAt = s.c.Now().Add(-age).UTC().Truncate(time.Microsecond)
		}
		if !members.SeenAt.After(last.SeenAt) {
			members.SeenAt = time.Time{}
		}
		if err := s.store.NoteGroupMembers(ctx, name, members); err != nil {
			return err
		}
	}
	s.state.grouped = j
	return nil
}

// groupMembers returns the members of each group whose Slack user group is known, by the group's name.
func groupMembers(j *joined) map[string]audit.GroupMembers {
	dir := j.exact.Directory()
	sorted := func(names []string) []string { return append([]string{}, slices.Sorted(slices.Values(names))...) }
	out := map[string]audit.GroupMembers{audit.InactiveGroup: {Accounts: []string{}, People: sorted(slices.Collect(maps.Keys(dir.Inactive)))}}
	for _, g := range j.exact.Groups {
		if facts := j.exact.SlackGroup(g.SlackUsergroup); facts.ID != "" {
			out[g.Name] = audit.GroupMembers{UserGroup: facts.ID, Accounts: sorted(facts.Members), People: sorted(dir.Groups[g.Name])}
		}
	}
	return out
}
