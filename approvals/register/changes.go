package register

import (
	"maps"
	"slices"
	"time"
)

// The register's service events.
const (
	Stream      = "register"
	TypeChanged = "register.changed"
)

// Changes says what a configuration changes in the register. It is the data of a service event, so it has no address, key
// or login.
type Changes struct {
	// People has the entries that are new, or whose accounts have changed.
	People []Changed `json:"people,omitempty"`
	// Renamed maps old names to new ones. Removed has the other names that are no longer listed.
	Renamed map[string]string `json:"renamed,omitempty"`
	Removed []string          `json:"removed,omitempty"`
	// Afresh has the names that pass to a new person, and Restored those that return to an earlier one.
	Afresh   []string `json:"afresh,omitempty"`
	Restored []string `json:"restored,omitempty"`
	// OtherSlack has the people who stay the same, although their Slack account is replaced.
	OtherSlack []string `json:"other_slack,omitempty"`

	RenamedCallers map[string]string `json:"renamed_callers,omitempty"`
	RemovedCallers []string          `json:"removed_callers,omitempty"`
	// Replaced means that the stored register was unreadable, so every name starts afresh.
	Replaced bool `json:"replaced,omitempty"`
}

// Changed describes a new [Listing].
type Changed struct {
	Name   string   `json:"name"`
	Person int      `json:"person"`
	Slack  []string `json:"slack,omitempty"`
	Tied   []string `json:"tied,omitempty"`
	// Kinds are the kinds of account that the entry has gained or lost.
	Kinds []Kind `json:"kinds,omitempty"`
}

// Changes returns what the process's configuration changes in the stored register.
func (v *View) Changes() Changes {
	out := Changes{Renamed: make(map[string]string), RenamedCallers: make(map[string]string), Replaced: v.stored.Unreadable}
	for _, l := range v.pending() {
		before := v.previous(v.current(l.Name))
		out.People = append(out.People, changeOf(before, l))
		switch isNew := l.Person > len(v.stored.Listings); {
		case isNew && len(v.byName[l.Name]) > 1:
			out.Afresh = append(out.Afresh, l.Name)
		case !isNew && before.Person == 0:
			out.Restored = append(out.Restored, l.Name)
		case hasOtherSlack(l, before):
			out.OtherSlack = append(out.OtherSlack, l.Name)
		}
	}
	for _, l := range v.Listings {
		if !l.Until.Equal(unrecorded) {
			continue
		}
		if to := v.RenamedTo(l.Name, unrecorded.Add(-time.Microsecond)); to != "" {
			out.Renamed[l.Name] = to
		} else if v.current(l.Name) == nil {
			out.Removed = append(out.Removed, l.Name)
		}
	}
	out.addCallers(v.stored.Callers, v.Callers)
	return out
}

func changeOf(before, l Listing) Changed {
	out := Changed{Name: l.Name, Person: l.Person, Slack: only(l.own(), MemberID), Tied: without(l.Tied, l.own())}
	for _, account := range sorted(slices.Concat(without(l.own(), before.own()), without(before.own(), l.own()))) {
		out.Kinds = append(out.Kinds, kindOf(account))
	}
	out.Kinds = slices.Compact(out.Kinds)
	return out
}

// addCallers adds the callers that are gone. A caller counts as renamed if a key or a login of theirs has moved to another.
func (c *Changes) addCallers(before, after map[string][]string) {
	takers := make(map[string]string)
	for name, accounts := range after {
		for _, account := range without(accounts, before[name]) {
			takers[account] = name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		moved := filter(without(before[name], after[name]), func(account string) bool { return takers[account] != "" })
		if len(moved) > 0 {
			c.RenamedCallers[name] = takers[moved[0]]
		} else if _, kept := after[name]; !kept {
			c.RemovedCallers = append(c.RemovedCallers, name)
		}
	}
}
