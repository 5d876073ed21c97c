package register

import (
	"cmp"
	"slices"
	"time"
)

// maxFormer bounds a person's former accounts, because a script may rotate their key every day.
const maxFormer = 32

// maxFiles bounds [Register.Files].
const maxFiles = 20

// Config is what a process knows of accounts, from its configuration and from Slack. Missing data from Slack changes nothing.
type Config struct {
	// Digest identifies the accounts in the file.
	Digest string
	People []Entry
	// Callers has the sorted keys and logins of each caller.
	Callers map[string][]string
	// Mailboxes has the mailbox of each known Slack account.
	Mailboxes map[string]string
	// Deactivated has the known Slack accounts that are deactivated.
	Deactivated map[string]bool
	// Enrolls means that a Slack account can become a person without an entry.
	Enrolls bool
}

// Entry is an entry under people.
type Entry struct {
	Name     string
	Accounts []string
	// AddressLogsIn means that an identity provider may recognize the person by their address.
	AddressLogsIn bool
	// Matched is the Slack account that match_email has found, or "".
	Matched string
	// Links are those that were made under this name, by any of its holders.
	Links []Link
}

// Link is a Slack account that a person has linked in the console.
type Link struct {
	Account string
	At      time.Time
	Ended   bool
}

// edit works out the listings of a configuration.
type edit struct {
	history

	config Config
	// owners has the name under which the configuration has an account.
	owners map[string]string
	// sharers has the Slack accounts of each mailbox.
	sharers map[string][]string
}

// Apply returns the register after a configuration has taken effect at a time.
func (r Register) Apply(c Config, at time.Time) Register {
	next := Register{Began: r.Began, Replaced: r.Replaced, Listings: slices.Clone(r.Listings), Callers: c.Callers}
	next.GoneCallers, next.CallersBefore = r.followCallers(c.Callers)
	files := append([]string{c.Digest}, without(r.Files, []string{c.Digest})...)
	next.Files = files[:min(len(files), maxFiles)]
	for _, l := range r.Listings { // the clock may have gone back in a failover
		if last := cmp.Or(l.Until, l.Since); !at.After(last) {
			at = last.Add(time.Microsecond)
		}
	}
	since := at
	switch {
	case r.Unreadable:
		next.Began = at
		next.Replaced = true
	case r.Began.IsZero():
		next.Began = at
		since = time.Time{}
	}

	e := newEdit(r, c)
	unchanged := make(map[string]bool)
	for _, l := range e.listings() {
		if now := e.current(l.Name); now != nil && now.same(l) {
			unchanged[l.Name] = true
			continue
		}
		l.Since = since
		next.Listings = append(next.Listings, l)
	}
	for i, l := range r.Listings {
		if l.Until.IsZero() && !unchanged[l.Name] {
			next.Listings[i].Until = at
		}
	}
	return next
}

func newEdit(r Register, c Config) *edit {
	e := &edit{history: newHistory(r), config: c, owners: make(map[string]string), sharers: make(map[string][]string)}
	for _, entry := range c.People {
		for _, account := range (Listing{Accounts: entry.Accounts, Matched: entry.Matched}).own() {
			e.owners[account] = entry.Name
		}
	}
	for account, mailbox := range c.Mailboxes {
		e.sharers[mailbox] = append(e.sharers[mailbox], account)
	}
	return e
}

// listings returns a listing for each entry, without its times.
func (e *edit) listings() []Listing {
	out := make([]Listing, len(e.config.People))
	before := make([]Listing, len(out))

	// 1. Find the person of each entry. A new person gets a number that no listing has.
	lastNumber := len(e.Listings)
	for i, entry := range e.config.People {
		out[i] = Listing{Name: entry.Name, Accounts: sorted(entry.Accounts), AddressLogsIn: entry.AddressLogsIn, Matched: entry.Matched}
		before[i] = e.continued(out[i])
		out[i].Person = before[i].Person
		if out[i].Person == 0 {
			lastNumber++
			out[i].Person = lastNumber
		}
	}

	// 2. Add the links that each person has made themselves.
	staying := make(map[int]bool, len(out))
	for i, entry := range e.config.People {
		e.addLinks(&out[i], entry.Links)
		staying[out[i].Person] = true
	}

	// 3. Keep the accounts that no other entry has taken.
	for i := range out {
		e.keepAccounts(&out[i], before[i], staying)
		e.addSharers(&out[i])
	}
	return out
}

// continued returns the last listing of the person whom an entry lists. It returns a zero one if the name starts afresh.
func (e *edit) continued(l Listing) Listing {
	for _, before := range e.holders(l.Name) {
		if e.restores(l, *before) || overlap(credentials(l.own()), before.own()) {
			return *before
		}
	}
	if before := e.current(l.Name); before != nil && e.onlyAmends(l, *before) {
		return *before
	}
	return Listing{}
}

// restores reports whether an entry is exactly one that a person has had, as after a start with an old file.
func (e *edit) restores(l, last Listing) bool {
	if l.Matched != "" && hasOtherSlack(l, last) {
		return false
	}
	return slices.ContainsFunc(e.byName[l.Name], func(earlier *Listing) bool {
		return earlier.Person == last.Person && slices.Equal(earlier.Accounts, l.Accounts)
	})
}

// hasOtherSlack reports whether two listings have Slack accounts, and share none. A link tells nothing, because a person can
// replace it.
func hasOtherSlack(l, before Listing) bool {
	before.Linked = ""
	ids, earlier := only(l.own(), MemberID), only(before.own(), MemberID)
	return len(ids) > 0 && len(earlier) > 0 && !overlap(ids, earlier)
}

// onlyAmends reports whether an entry that keeps no member ID, login or key lists the same person all the same. Either it
// had none to keep, or only its key or only its address was replaced.
func (e *edit) onlyAmends(l, before Listing) bool {
	if hasOtherSlack(l, before) {
		return false
	}
	if len(credentials(before.Accounts)) == 0 && overlap(l.own(), slices.Concat(before.own(), before.Tied)) {
		return true
	}
	changed := slices.Concat(without(l.Accounts, before.Accounts), without(before.Accounts, l.Accounts))
	oneKind := len(only(changed, Key)) == len(changed) || len(only(changed, Address, Mailbox)) == len(changed)
	return oneKind && !slices.ContainsFunc(changed, func(account string) bool {
		last := e.lastOwner[account]
		wasAnothers := last != nil && last.Person != before.Person
		return wasAnothers || !e.freeFor(l.Name, account)
	})
}

// freeFor reports whether no entry with another name has an account.
func (e *edit) freeFor(name, account string) bool { return cmp.Or(e.owners[account], name) == name }

func (e *edit) addLinks(l *Listing, links []Link) {
	for _, link := range links {
		if !e.madeBy(*l, link) || !e.freeFor(l.Name, link.Account) {
			continue
		}
		l.Tied = append(l.Tied, link.Account)
		if !link.Ended && len(only(l.own(), MemberID)) == 0 {
			l.Linked = link.Account
			e.owners[link.Account] = l.Name
		}
	}
}

// madeBy reports whether a link was made by the person of a new listing, and not by another holder of their name.
func (e *edit) madeBy(l Listing, link Link) bool {
	if maker := e.at(l.Name, link.At); maker != nil {
		return maker.Person == l.Person
	}
	return !e.Unreadable && !e.predates(link.At)
}

// keepAccounts gives a listing the earlier accounts of its person, and of the people whose accounts it takes.
func (e *edit) keepAccounts(l *Listing, before Listing, staying map[int]bool) {
	free := func(account string) bool { return e.freeFor(l.Name, account) }
	lacksSlack := len(only(l.own(), MemberID)) == 0
	if lacksSlack && free(cmp.Or(before.Matched, before.Linked)) {
		l.Matched = before.Matched
		l.Linked = before.Linked
	}

	earlier := slices.Concat(before.Accounts, before.Former)
	l.Tied = append(l.Tied, before.Tied...)
	for _, account := range l.own() {
		giver := e.lastOwner[account]
		if giver == nil || giver.Person == l.Person {
			continue
		}
		l.Tied = append(l.Tied, giver.Tied...)
		if !staying[giver.Person] {
			earlier = slices.Concat(earlier, giver.Accounts, giver.Former)
		}
	}

	// A new member ID corrects the earlier ones. Their real owners must not share this person's later bars.
	if len(without(only(l.Accounts, MemberID), earlier)) > 0 {
		earlier = without(earlier, only(earlier, MemberID))
	}
	former := filter(without(earlier, l.Accounts), free)
	l.Former = former[:min(len(former), maxFormer)]
}

// addSharers ties the Slack accounts that share a mailbox with the person, and unties those that another entry has.
func (e *edit) addSharers(l *Listing) {
	ids := only(l.own(), MemberID)
	tied := append([]string{l.Matched}, l.Tied...)
	for _, mailbox := range only(l.all(), Mailbox) {
		tied = append(tied, e.sharers[mailbox]...)
	}
	for _, id := range ids { // its own address does not tie a member ID, which may be mistyped
		tied = append(tied, without(e.sharers[e.config.Mailboxes[id]], ids)...)
	}
	if !e.config.Enrolls { // otherwise the first lookup of each listed account would write the register
		tied = append(without(tied, l.Accounts), l.Tied...)
	}
	l.Tied = sorted(filter(tied, func(account string) bool { return e.freeFor(l.Name, account) }))
}
