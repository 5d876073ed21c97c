package directory

import (
	"context"
	"maps"
	"slices"

	"countersign/approvals/extid"
	"countersign/audit"
)

// maxNamesPerTick bounds the events that one tick records.
const maxNamesPerTick = 200

// loadNames caches the recorded names, which outlast Slack's data about an account.
func (s *Source) loadNames(ctx context.Context) error {
	recorded, err := s.store.PersonNames(ctx)
	if err != nil {
		return err
	}
	names := make(map[string]string, len(recorded))
	for person, n := range recorded {
		id, _ := extid.Account(person)
		names[id] = n.Name
	}
	s.cache.setNames(names)
	return nil
}

// loadListedAccounts loads the accounts that listed names have had. They matter only for acts from before the register
// began, and only if such an account can be enrolled.
func (s *Source) loadListedAccounts(ctx context.Context) error {
	if !s.c.Policy().Enrolls() {
		return nil
	}
	accounts, err := s.store.ListedAccounts(ctx)
	if err != nil {
		return err
	}
	before := s.Policy()
	if s.cache.setListedAccounts(accounts) && s.Policy() != before {
		s.c.Changed()
	}
	return nil
}

// recordNames records in the audit log who the known accounts are, if that has changed. Tickets have only their IDs.
func (s *Source) recordNames(ctx context.Context) error {
	j := s.join()
	if j == s.state.named || !j.exact.HasUnlistedPeople() && len(j.facts.Names) == 0 {
		return nil
	}
	recorded, err := s.store.PersonNames(ctx)
	if err != nil {
		return err
	}
	listedAs := make(map[string]string)
	for _, p := range j.exact.People {
		for _, stored := range j.exact.Directory().StoredNames(p.Name)[1:] {
			listedAs[stored] = p.Name
		}
	}
	left := maxNamesPerTick
	for _, id := range slices.Sorted(maps.Keys(j.facts.Users)) {
		person := extid.Person(id)
		name := audit.PersonName{Name: j.facts.Users[id].ShownName(), ListedAs: listedAs[person]}
		if name.Name == "" || name == recorded[person] {
			continue
		}
		if left--; left < 0 {
			return nil
		}
		if err := s.store.NamePerson(ctx, person, name); err != nil {
			return err
		}
	}
	s.state.named = j
	return nil
}
