package ticketlist

import (
	"context"
	"slices"
	"strings"

	"countersign/db/auditlog"
	"countersign/internal/text/fold"
	"countersign/policy"
)

// People is the part of [db.Store] that knows the former names of people.
type People interface {
	PersonHistories(ctx context.Context) ([]auditlog.PersonHistory, error)
}

// StoredNames returns the sorted names under which tickets and events have a person, also before an entry under people was
// added or after it was removed. who is any of those names, an address, a member ID or a name in Slack. It returns nil for
// an unknown person.
func StoredNames(ctx context.Context, store People, config *policy.Config, who string) ([]string, error) {
	if who == "" {
		return config.SearchNames(who), nil
	}
	histories, err := store.PersonHistories(ctx)
	if err != nil {
		return nil, err
	}
	dir, names := config.Directory(), config.SearchNames(who)
	_, configured := policy.PersonOf(dir, who) // no one can take such a name by choosing it in Slack
	isWho := func(name string) bool {
		return !configured && fold.Text(name) == fold.Text(strings.TrimSuffix(who, " (Slack)"))
	}
	for _, h := range histories {
		current := dir.CurrentName(h.Account)
		if !slices.Contains(names, h.Account) && !isWho(h.Account) && !isWho(h.SlackName) && !slices.ContainsFunc(h.Listed, isWho) {
			continue
		}
		names = slices.Concat(names, []string{h.Account}, dir.StoredNames(current))
		for _, former := range h.Listed {
			if _, listed := dir.People[former]; !listed { // otherwise it is current, or has just passed to another person
				names = append(names, former)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
