package register

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// Register is the stored history of the entries under people. It is never modified once it is shared.
type Register struct {
	// Version identifies the event that recorded it. It is "" before the first one.
	Version string `json:"-"`
	// Unreadable means that the stored register of this version is missing, or cannot be decrypted.
	Unreadable bool `json:"-"`

	// Began is when it was first recorded. Replaced means that an unreadable register came before it.
	Began    time.Time `json:"began"`
	Replaced bool      `json:"replaced,omitempty"`
	// Listings are ordered by Since.
	Listings []Listing `json:"listings"`
	// Callers has the current keys and logins of each caller. They only serve to find a rename.
	Callers map[string][]string `json:"callers"`
	// GoneCallers has the last keys and logins of each name that is no longer a caller's.
	GoneCallers map[string][]string `json:"gone_callers,omitempty"`
	// CallersBefore has the former names of each caller.
	CallersBefore map[string][]string `json:"callers_before,omitempty"`
	// Files has the digests of the last configurations that were recorded, newest first.
	Files []string `json:"files"`
}

// Listing is an entry under people, for a time in which its accounts did not change.
type Listing struct {
	Name string `json:"name"`
	// Person numbers the holders of names. A rename gives a new number, and undoing it brings the old one back.
	Person int `json:"person"`
	// Since is zero in the first listings, so they also cover what was done before the upgrade. Until is zero while it lasts.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`

	// Accounts and AddressLogsIn are those of the [Entry].
	Accounts      []string `json:"accounts"`
	AddressLogsIn bool     `json:"address_logs_in,omitempty"`
	// Matched and Linked are the Slack accounts that last stood in for a missing member ID.
	Matched string `json:"matched,omitempty"`
	Linked  string `json:"linked,omitempty"`
	// Former are the accounts that have dropped out, newest first. They stay until another entry takes them.
	Former []string `json:"former,omitempty"`
	// Tied are the Slack accounts that were linked to the person, or shared their mailbox.
	Tied []string `json:"tied,omitempty"`
}

// own returns the accounts that belong to this listing alone.
func (l Listing) own() []string {
	return only(append([]string{l.Matched, l.Linked}, l.Accounts...), MemberID, Key, Login, Actor, Address)
}

// all returns the accounts that carry the person's bars.
func (l Listing) all() []string { return slices.Concat(l.own(), l.Accounts, l.Former, l.Tied) }

// anchors returns the accounts that tell best who the person is: the member IDs, logins and keys, if the entry has any.
func (l Listing) anchors() []string {
	if found := credentials(l.Accounts); len(found) > 0 {
		return found
	}
	return only(l.Accounts, Address, Actor)
}

func credentials(accounts []string) []string { return only(accounts, MemberID, Login, Key) }

// lastsBeyond reports whether the listing had not ended at a time. The zero time means now.
func (l Listing) lastsBeyond(at time.Time) bool {
	return l.Until.IsZero() || (!at.IsZero() && l.Until.After(at))
}

// sameEntry reports whether two listings have the same person with the same configured accounts.
func (l Listing) sameEntry(other Listing) bool {
	return l.Person == other.Person && slices.Equal(l.Accounts, other.Accounts) && l.AddressLogsIn == other.AddressLogsIn
}

// same reports whether two listings differ only in their times.
func (l Listing) same(other Listing) bool {
	sameSlack := l.Matched == other.Matched && l.Linked == other.Linked && slices.Equal(l.Tied, other.Tied)
	return l.sameEntry(other) && sameSlack && slices.Equal(l.Former, other.Former)
}

// Cache holds the register that a process has read last. It holds nil in a program that keeps no register.
type Cache struct {
	atomic.Pointer[Register]

	// Refresh makes the cache current.
	Refresh func(context.Context) error
	// Outdated is set while a process with a newer configuration writes the register.
	Outdated atomic.Bool
}

// Writer is a process that can write the register.
type Writer struct {
	// Process is its ID, and Digest identifies its configuration and keys.
	Process, Digest string
	// Since is when it first reported Digest, or zero. The process remembers it, because an outage can delete its heartbeat.
	Since time.Time
}

// OtherKeys reports whether another process is known to have other keys. Both arguments are a [Writer.Digest]. The
// other is empty until that process has reported it.
func OtherKeys(own, other string) bool { return other != "" && other != own }
