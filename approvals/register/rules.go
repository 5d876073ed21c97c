package register

import (
	"maps"
	"slices"
	"sort"
	"time"
)

// Barred returns the stored names of everyone who carries a bar that a stored name has had since a time. The bar passes from
// a person to their accounts, and from an account to each later entry that takes it.
func (v *View) Barred(stored string, since time.Time) []string {
	if v == nil || stored == "" {
		return nil
	}
	people := make(map[int]*Listing)
	accounts := map[string]bool{stored: true}
	carries := func(account string) bool { return accounts[account] }
	bar := func(l *Listing) {
		people[l.Person] = l
		for _, account := range l.all() {
			accounts[account] = true
		}
	}

	// 1. Bar those who had the name or the account at that time.
	later := sort.Search(len(v.Listings), func(i int) bool { return !since.IsZero() && v.Listings[i].Since.After(since) })
	for _, l := range slices.Concat(v.byName[stored], v.bySlack[stored]) {
		if l.lastsBeyond(since) && (since.IsZero() || !l.Since.After(since)) {
			bar(l)
		}
	}

	// 2. Follow the edits since. A mailbox that two entries have shared all along passes nothing on.
	for i := later; i < len(v.Listings); i++ {
		l := &v.Listings[i]
		gained := append(l.own(), without(l.all(), v.previous(l).all())...)
		if l.Name == stored || people[l.Person] != nil || slices.ContainsFunc(gained, carries) {
			bar(l)
		}
	}

	names := only(slices.Collect(maps.Keys(accounts)), MemberID)
	for _, l := range people {
		if v.listed(l) {
			names = append(names, l.Name)
		}
	}
	return names
}

// WhyVoid says why an approval that a stored name gave at a time does not count, or returns "".
func (v *View) WhyVoid(stored string, at time.Time) string {
	if why := v.WhyGone(stored, at); why != "" || !v.knows(stored) {
		return why
	}
	then := v.at(stored, at)
	for _, account := range v.taken(then, v.owned[then]) {
		if kindOf(account) != Address || then.AddressLogsIn {
			return "an account of " + stored + " has passed to " + v.lastOwner[account].Name
		}
	}
	// A leaver's approval must not return when their entry gets another Slack account.
	ids := only(v.owned[then], MemberID)
	inUse := func(id string) bool { return !v.config.Deactivated[id] || slices.Contains(v.current(stored).own(), id) }
	if len(ids) > 0 && !slices.ContainsFunc(ids, inUse) {
		return "the Slack account that " + stored + " had then is deactivated"
	}
	return ""
}

// Had reports whether the person who has a stored name now is the one who had it at a time.
func (v *View) Had(stored string, at time.Time) bool {
	if !v.knows(stored) {
		return true
	}
	then := v.at(stored, at)
	if then == nil || !v.listed(then) {
		return false
	}
	// Another entry can take a replaced key in a later edit.
	return then.Until.IsZero() || len(v.taken(then, then.anchors())) < len(then.anchors())
}

// PassedOn reports whether a stored name is listed, and was another person's at a time.
func (v *View) PassedOn(stored string, at time.Time) bool {
	return !v.Had(stored, at) && v.current(stored) != nil
}

// WhyGone says why [View.Had] is false, or returns "".
func (v *View) WhyGone(stored string, at time.Time) string {
	if v.Had(stored, at) {
		return ""
	}
	if to := v.RenamedTo(stored, at); to != "" {
		return stored + " was renamed to " + to
	}
	if v.current(stored) == nil {
		return stored + " is no longer known to Countersign"
	}
	return "the name " + stored + " has passed to other accounts"
}

// RenamedTo returns the new name of the person who had a stored name at a time. It returns "" if they were not renamed.
func (v *View) RenamedTo(stored string, at time.Time) string {
	if v.Had(stored, at) {
		return ""
	}
	then := v.at(stored, at)
	for _, last := range v.holders(stored) {
		if then == nil || last.Person != then.Person {
			continue
		}
		for _, account := range slices.Concat(last.anchors(), then.anchors(), only(last.own(), MemberID)) {
			if owner := v.lastOwner[account]; owner.Name != stored && v.listed(owner) {
				return owner.Name
			}
		}
	}
	return ""
}

// FormerName returns the last name from which a listed person was renamed, or "".
func (v *View) FormerName(name string) string {
	if !v.knows(name) {
		return ""
	}
	for _, l := range slices.Backward(v.Listings) {
		if !l.Until.IsZero() && v.RenamedTo(l.Name, l.Until.Add(-time.Microsecond)) == name {
			return l.Name
		}
	}
	return ""
}

// SlackAccounts returns the stored names of the Slack accounts that could act under a name at a time.
func (v *View) SlackAccounts(stored string, at time.Time) []string {
	if !v.knows(stored) || v.at(stored, at) == nil {
		return nil
	}
	return only(v.owned[v.at(stored, at)], MemberID)
}

// LastMatch returns the member ID that a listed person's address has matched last, or "".
func (v *View) LastMatch(name string) string {
	if v == nil || v.current(name) == nil {
		return ""
	}
	return idOf(v.current(name).Matched)
}

// NameOf returns the name of the entry that has an account now, or else the account itself.
func (v *View) NameOf(account string) string {
	if owner := v.lastOwner[account]; owner != nil && owner.Until.IsZero() {
		return owner.Name
	}
	return account
}

// TiedTo returns a listed person to whom a Slack account was linked, or whose mailbox it has shared. Otherwise it returns "".
func (v *View) TiedTo(memberID string) string {
	if v == nil {
		return ""
	}
	return v.tied[MemberID.Account(memberID)]
}

// Covers reports whether the register has every edit since a time.
func (v *View) Covers(since time.Time) bool { return v != nil && !v.predates(since) }

// Lost reports whether the edits since a time were lost with an unreadable register.
func (v *View) Lost(since time.Time) bool { return v != nil && v.Replaced && v.predates(since) }

// knows reports whether a stored name has ever been listed.
func (v *View) knows(stored string) bool { return v != nil && len(v.byName[stored]) > 0 }
