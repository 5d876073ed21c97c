package directory

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"countersign/approvals"
	"countersign/db/sessions"
	"countersign/policy"
)

// maxUsers bounds the cached users, because anyone in the workspace can click a button. It is far more than any
// configuration names.
const maxUsers = 20_000

// factCache holds the facts and the time, on this process's clock, at which each was fetched. Readers get an immutable
// snapshot whose pointer changes only when a fact does.
type factCache struct {
	now func() time.Time

	mu            sync.Mutex
	fetchedAt     map[key]time.Time
	invalidatedAt map[key]time.Time // a fact fetched before this time is stale
	current       atomic.Pointer[policy.Facts]

	// absenceReads numbers the reads of absences as they begin. absencesRead is the number of the one that is cached.
	absenceReads atomic.Int64
	absencesRead int64
}

// key identifies a user or a user group.
type key struct {
	kind kind
	id   string
}

type kind int

const (
	ofUser kind = iota
	ofGroup
)

func newFactCache(now func() time.Time) *factCache {
	c := &factCache{now: now, fetchedAt: map[key]time.Time{}, invalidatedAt: map[key]time.Time{}}
	c.current.Store(&policy.Facts{})
	return c
}

// facts returns the current snapshot. The caller must not modify it.
func (c *factCache) facts() *policy.Facts { return c.current.Load() }

// fresh reports whether a fact is at most age old and has not been invalidated.
func (c *factCache) fresh(k key, age time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, known := c.fetchedAt[k]
	return known && !at.Before(c.now().Add(-age)) && !at.Before(c.invalidatedAt[k])
}

// age returns the time since a fact was fetched. known is false if it was never fetched or has been invalidated.
func (c *factCache) age(k key) (_ time.Duration, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, known := c.fetchedAt[k]
	if at.Before(c.invalidatedAt[k]) {
		known = false
	}
	return c.now().Sub(at), known
}

// invalidate marks a fact as stale, including the result of a fetch that is in flight.
func (c *factCache) invalidate(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidatedAt[k] = c.now()
}

// fact is a value with the time at which its fetch began.
type fact[T any] struct {
	value T
	at    time.Time
}

// add caches facts, unless newer ones are cached, and reports whether any value changed. If none did, the snapshot
// keeps its pointer.
func (c *factCache) add(users []fact[policy.SlackUser], groups []fact[policy.SlackGroup]) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.current.Load()
	newUsers := merge(c, ofUser, next.Users, users, func(u policy.SlackUser) (string, policy.SlackUser) {
		u.ReadAt = time.Time{}
		return u.ID, u
	})
	newGroups := merge(c, ofGroup, next.Groups, groups, func(g policy.SlackGroup) (string, policy.SlackGroup) {
		g.ReadAt = time.Time{}
		return g.ID, g
	})
	if newUsers == nil && newGroups == nil {
		return false
	}
	if newUsers != nil {
		next.Users = newUsers
		c.evict(next.Users)
	}
	if newGroups != nil {
		next.Groups = newGroups
	}
	c.current.Store(&next)
	return true
}

// setLinks replaces the current and the former links, and reports whether they changed.
func (c *factCache) setLinks(links map[string]string, confirmed map[string]sessions.SlackLink) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.current.Load()
	everLinked, linkedAt := make(map[string]string), make(map[string]time.Time)
	maps.Copy(everLinked, next.EverLinked) // a slow, older read must not forget a link
	maps.Copy(linkedAt, next.LinkedAt)
	for account, l := range confirmed {
		everLinked[account] = l.Person
		linkedAt[account] = l.CreatedAt
	}
	if maps.Equal(next.Links, links) && maps.Equal(next.EverLinked, everLinked) && maps.EqualFunc(next.LinkedAt, linkedAt, time.Time.Equal) {
		return false
	}
	next.Links, next.EverLinked = links, everLinked
	next.LinkedAt = linkedAt
	c.current.Store(&next)
	return true
}

// setNames replaces the recorded names.
func (c *factCache) setNames(names map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if next := *c.current.Load(); !maps.Equal(next.Names, names) {
		next.Names = names
		c.current.Store(&next)
	}
}

// setListedAccounts replaces the accounts of the names that are or were listed, and reports whether they changed.
func (c *factCache) setListedAccounts(accounts map[string]map[string]time.Time) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.current.Load()
	if maps.EqualFunc(next.ListedAccounts, accounts, maps.Equal) {
		return false
	}
	next.ListedAccounts = accounts
	c.current.Store(&next)
	return true
}

// setAbsences replaces the absences, and reports whether they changed. It ignores a read that a later one has overtaken.
func (c *factCache) setAbsences(absences map[string]approvals.Absence, read int64) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if read < c.absencesRead {
		return false
	}
	c.absencesRead = read
	next := *c.current.Load()
	if maps.Equal(next.Absences, absences) {
		return false
	}
	next.Absences = absences
	c.current.Store(&next)
	return true
}

// addRevoked adds revoked passkeys and reports whether any is new. It never removes one, because an older read may end
// after a newer one. It takes ownership of the map.
func (c *factCache) addRevoked(revoked map[string]bool) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.current.Load()
	maps.Copy(revoked, next.RevokedPasskeys)
	if len(revoked) == len(next.RevokedPasskeys) {
		return false
	}
	next.RevokedPasskeys = revoked
	c.current.Store(&next)
	return true
}

// merge returns a copy of old with add applied, or nil if no value changed. plain returns a fact's id and its value
// without the fields that the comparison ignores.
func merge[T any](c *factCache, of kind, old map[string]T, add []fact[T], plain func(T) (string, T)) map[string]T {
	var out map[string]T
	for _, f := range add {
		id, value := plain(f.value)
		k := key{of, id}
		if at, known := c.fetchedAt[k]; id == "" || known && at.After(f.at) {
			continue
		}
		c.fetchedAt[k] = f.at
		if was, known := old[id]; known {
			if _, before := plain(was); reflect.DeepEqual(before, value) {
				continue
			}
		}
		if out == nil {
			out = maps.Clone(old)
			if out == nil {
				out = map[string]T{}
			}
		}
		out[id] = f.value
	}
	return out
}

// evict removes the oldest users once there are more than maxUsers.
func (c *factCache) evict(users map[string]policy.SlackUser) {
	if len(users) <= maxUsers {
		return
	}
	ids := slices.SortedFunc(maps.Keys(users), func(a, b string) int {
		return cmp.Or(c.fetchedAt[key{ofUser, a}].Compare(c.fetchedAt[key{ofUser, b}]), cmp.Compare(a, b))
	})
	for _, id := range ids[:len(users)-maxUsers*9/10] {
		delete(users, id)
		delete(c.fetchedAt, key{ofUser, id})
		delete(c.invalidatedAt, key{ofUser, id})
	}
}
