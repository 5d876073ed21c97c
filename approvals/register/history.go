package register

import (
	"slices"
	"time"
)

// history is a register with its indexes.
type history struct {
	Register

	// byName has the listings of each name, and bySlack those whose bars a Slack account carries. The oldest comes first.
	byName, bySlack map[string][]*Listing
	// lastOwner has the latest listing that had an account as its own.
	lastOwner map[string]*Listing
	// owned has the own accounts of each listing, because every tally reads them.
	owned map[*Listing][]string
}

func newHistory(r Register) history {
	h := history{
		Register: r, byName: make(map[string][]*Listing), bySlack: make(map[string][]*Listing),
		lastOwner: make(map[string]*Listing), owned: make(map[*Listing][]string),
	}
	for i := range r.Listings {
		l := &r.Listings[i]
		h.byName[l.Name] = append(h.byName[l.Name], l)
		for _, account := range only(l.all(), MemberID) {
			h.bySlack[account] = append(h.bySlack[account], l)
		}
		h.owned[l] = l.own()
		for _, account := range h.owned[l] {
			h.lastOwner[account] = l
		}
	}
	return h
}

// current returns the listing that a name has now, or nil.
func (h history) current(name string) *Listing {
	all := h.byName[name]
	if len(all) == 0 || !all[len(all)-1].Until.IsZero() {
		return nil
	}
	return all[len(all)-1]
}

// listed reports whether the person of a listing still has its name.
func (h history) listed(l *Listing) bool {
	now := h.current(l.Name)
	return now != nil && now.Person == l.Person
}

// at returns the listing under which a name acted at a time, or nil. If the name had none then, that is its next one: an
// escalation can add a newer person to a ticket, and a process of an earlier release records no edit. But no later
// listing covers the time before the register began.
func (h history) at(name string, at time.Time) *Listing {
	for _, l := range h.byName[name] {
		if !l.lastsBeyond(at) {
			continue
		}
		if h.predates(at) && !l.Since.IsZero() {
			return nil
		}
		return l
	}
	return nil
}

func (h history) predates(at time.Time) bool { return !at.IsZero() && at.Before(h.Began) }

// holders returns the last listing of each person who has had a name, newest first.
func (h history) holders(name string) (out []*Listing) {
	for _, l := range slices.Backward(h.byName[name]) {
		if !slices.ContainsFunc(out, func(later *Listing) bool { return later.Person == l.Person }) {
			out = append(out, l)
		}
	}
	return out
}

// taken returns those of a listing's accounts that another person has had since.
func (h history) taken(l *Listing, accounts []string) []string {
	return filter(accounts, func(account string) bool { return h.lastOwner[account].Person != l.Person })
}

// previous returns the listing that l has replaced, or a zero one if its person was not listed just before.
func (h history) previous(l *Listing) Listing {
	all := h.byName[l.Name]
	if i := slices.Index(all, l); i > 0 && all[i-1].Person == l.Person && all[i-1].Until.Equal(l.Since) {
		return *all[i-1]
	}
	return Listing{}
}
