package absence

import (
	"maps"
	"slices"

	"countersign/approvals"
	"countersign/approvals/extid"
)

// Delegates returns [approvals.Directory.Delegates] for the entries of delegates. A name wins over a member ID that turns
// out to be the same person's.
func Delegates(dir approvals.Directory, configured map[string]string) map[string]string {
	if len(configured) == 0 {
		return nil
	}
	out := make(map[string]string, len(configured))
	for _, key := range slices.Sorted(maps.Keys(configured)) {
		person := key
		if _, listed := dir.People[key]; !listed {
			person = dir.CurrentName(extid.Person(key))
		}
		if person == key || out[person] == "" {
			out[person] = configured[key]
		}
	}
	maps.DeleteFunc(out, func(person, delegate string) bool { return person == delegate })
	return out
}

// ByPerson returns [approvals.Directory.Entered] for absences by the stored names of Slack accounts.
func ByPerson(dir approvals.Directory, byAccount map[string]approvals.Absence) map[string]approvals.Absence {
	if len(byAccount) == 0 {
		return nil
	}
	out := make(map[string]approvals.Absence, len(byAccount))
	for account := range byAccount {
		person := dir.CurrentName(account)
		out[person] = byAccount[AccountOf(dir, person, byAccount)]
	}
	return out
}

// AccountOf returns the stored name under which a person's absence is kept. That is an account of theirs that has one, or
// else their main account. An absence thus stays with its person when an entry under people is added or removed.
func AccountOf[T any](dir approvals.Directory, person string, byAccount map[string]T) string {
	for _, name := range dir.StoredNames(person) {
		if _, stored := byAccount[name]; stored {
			return name
		}
	}
	return extid.Person(dir.SlackID(person))
}
