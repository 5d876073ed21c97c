package register

import (
	"maps"
	"slices"
)

// FormerCallers returns the names that a caller has had before. Its idempotency keys of that time stay used.
func (v *View) FormerCallers(name string) []string {
	if v == nil {
		return nil
	}
	return v.CallersBefore[name]
}

// followCallers returns [Register.GoneCallers] and [Register.CallersBefore] after an edit. after has the callers' new
// keys and logins.
func (r Register) followCallers(after map[string][]string) (gone, before map[string][]string) {
	gone, before = make(map[string][]string), make(map[string][]string)
	maps.Copy(before, r.CallersBefore)

	known := make(map[string][]string)
	maps.Copy(known, r.GoneCallers)
	maps.Copy(known, r.Callers)
	for old, accounts := range known {
		if _, stays := after[old]; !stays {
			gone[old] = accounts
		}
		for _, name := range r.successors(old, accounts, after) {
			names := slices.Concat(before[name], r.CallersBefore[old], []string{old})
			before[name] = sorted(without(names, []string{name}))
		}
	}
	return gone, before
}

// successors returns the callers that may continue the caller old, whose last keys and logins are accounts. Those are the
// ones that take over such an account. If the edit removes the caller and none does, they are all that it adds, because a
// rename can come with a new key.
func (r Register) successors(old string, accounts []string, after map[string][]string) []string {
	lost := without(accounts, after[old])
	var takers, added []string
	for name, own := range after {
		if overlap(without(own, r.Callers[name]), lost) {
			takers = append(takers, name)
		}
		if _, existed := r.Callers[name]; !existed {
			added = append(added, name)
		}
	}
	_, existed := r.Callers[old]
	_, stays := after[old]
	if len(takers) == 0 && existed && !stays {
		return added
	}
	return takers
}
