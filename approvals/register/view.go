package register

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// unrecorded is the time of an edit that the stored register lacks. Every stored act is earlier.
var unrecorded = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// ErrDiffers means that a process cannot act for a person now. Nothing was written, and a later try or another process may
// succeed.
var ErrDiffers = errors.New("the entry of a person in this request is being changed, and this server does not agree with the others yet")

// View is the stored register with a process's configuration applied to it. A nil View takes no right away. In its methods,
// the zero time means now.
type View struct {
	history

	stored *Register
	config Config
	// disputed has the names and accounts about which the configuration differs from the stored register.
	disputed map[string]bool
	// tied has the name of a listed person to whom a Slack account is tied.
	tied map[string]string
}

// NewView applies a configuration to a stored register. It returns nil if stored is nil.
func NewView(stored *Register, c Config) *View {
	if stored == nil {
		return nil
	}
	v := &View{history: newHistory(stored.Apply(c, unrecorded)), stored: stored, config: c, disputed: make(map[string]bool), tied: make(map[string]string)}
	for i := range v.Listings {
		l := &v.Listings[i]
		if l.Until.Equal(unrecorded) && !v.listed(l) {
			v.dispute(append(l.all(), l.Name))
		}
		if i >= len(stored.Listings) {
			v.disputeChange(v.previous(l), *l)
		}
		for _, account := range l.Tied {
			if l.Until.IsZero() {
				v.tied[account] = l.Name
			}
		}
	}
	return v
}

// disputeChange marks what a new listing changes. Data from Slack reaches each process at another time, so it disputes
// only the account that it adds.
func (v *View) disputeChange(before, l Listing) {
	if before.sameEntry(l) {
		v.dispute(without(l.own(), before.own()))
		return
	}
	v.dispute(slices.Concat(before.own(), l.own(), []string{l.Name}))
}

func (v *View) dispute(names []string) {
	for _, name := range names {
		v.disputed[name] = true
	}
}

// Check returns [ErrDiffers] if the process differs from the stored register about one of some names or accounts.
func (v *View) Check(names ...string) error {
	differs := func(name string) bool { return v.disputed[name] || (v.stored.Unreadable && name != "") }
	if v != nil && slices.ContainsFunc(names, differs) {
		return ErrDiffers
	}
	return nil
}

// Differs reports whether the process differs from the stored register about anyone.
func (v *View) Differs() bool { return v != nil && (len(v.disputed) > 0 || v.stored.Unreadable) }

// Current reports whether the process agrees with the stored register about all people and callers.
func (v *View) Current() bool {
	return v == nil || (!v.Differs() && maps.EqualFunc(v.Callers, v.stored.Callers, slices.Equal))
}

// Differences lists the people and the callers about whom the process differs from the stored register.
func (v *View) Differences() (people, callers []string) {
	if v == nil {
		return nil, nil
	}
	people = filter(slices.Collect(maps.Keys(v.disputed)), v.knows)
	callers = filter(slices.Concat(slices.Collect(maps.Keys(v.Callers)), slices.Collect(maps.Keys(v.stored.Callers))), func(name string) bool {
		return !slices.Equal(v.Callers[name], v.stored.Callers[name])
	})
	return sorted(people), sorted(callers)
}

// Recorded reports whether the stored register has all that the process knows.
func (v *View) Recorded() bool {
	return v == nil || (v.Current() && len(v.pending()) == 0 && !v.stored.Began.IsZero())
}

// Superseded reports whether the process's configuration was recorded before, and a later one has replaced it.
func (v *View) Superseded() bool { return slices.Index(v.stored.Files, v.config.Digest) > 0 }

// Stored returns the register on which the view rests.
func (v *View) Stored() *Register {
	if v == nil {
		return nil
	}
	return v.stored
}

// pending returns the listings that the stored register lacks.
func (v *View) pending() []Listing { return v.Listings[len(v.stored.Listings):] }

// On returns the view of the same configuration on another stored register. That is v itself if the register is the same.
func (v *View) On(stored *Register) *View {
	if v == nil || v.stored == stored {
		return v
	}
	return NewView(stored, v.config)
}

// Equal reports whether two views of one configuration give the same answers.
func (v *View) Equal(other *View) bool {
	if v == nil || other == nil {
		return v == other
	}
	return v.stored == other.stored && maps.Equal(v.config.Deactivated, other.config.Deactivated) && slices.EqualFunc(v.pending(), other.pending(), Listing.same)
}

// Record returns the register to store, with the process's configuration in effect from a time.
func (v *View) Record(at time.Time) Register { return v.stored.Apply(v.config, at) }
