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
	"countersign/db"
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
	m := &factCache{now: now, fetchedAt: map[key]time.Time{}, invalidatedAt: map[key]time.Time{}}
	m.current.Store(&policy.Facts{})
	return m
}

// facts returns the current snapshot. The caller must not modify it.
func (m *factCache) facts() *policy.Facts { return m.current.Load() }

// fresh reports whether a fact is at most age old and has not been invalidated.
func (m *factCache) fresh(k key, age time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, known := m.fetchedAt[k]
	return known && !at.Before(m.now().Add(-age)) && !at.Before(m.invalidatedAt[k])
}

// age returns the time since a fact was fetched. known is false if it was never fetched or has been invalidated.
func (m *factCache) age(k key) (_ time.Duration, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, known := m.fetchedAt[k]
	if at.Before(m.invalidatedAt[k]) {
		known = false
	}
	return m.now().Sub(at), known
}

// invalidate marks a fact as stale, including the result of a fetch that is in flight.
func (m *factCache) invalidate(k key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.invalidatedAt[k] = m.now()
}

// fact is a value with the time at which its fetch began.
type fact[T any] struct {
	value T
	at    time.Time
}

// add caches facts, unless newer ones are cached, and reports whether any value changed. If none did, the snapshot
// keeps its pointer.
func (m *factCache) add(users []fact[policy.SlackUser], groups []fact[policy.SlackGroup]) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := *m.current.Load()
	newUsers := merge(m, ofUser, next.Users, users, func(u policy.SlackUser) (string, policy.SlackUser) {
		u.ReadAt = time.Time{}
		return u.ID, u
	})
	newGroups := merge(m, ofGroup, next.Groups, groups, func(g policy.SlackGroup) (string, policy.SlackGroup) {
		g.ReadAt = time.Time{}
		return g.ID, g
	})
	if newUsers == nil && newGroups == nil {
		return false
	}
	if newUsers != nil {
		next.Users = newUsers
		m.evict(next.Users)
	}
	if newGroups != nil {
		next.Groups = newGroups
	}
	m.current.Store(&next)
	return true
}

// setLinks replaces the current and the former links, and reports whether they changed.
func (m *factCache) setLinks(links map[string]string, confirmed map[string]db.SlackLink) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := *m.current.Load()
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
	m.current.Store(&next)
	return true
}

// setNames replaces the recorded names.
func (m *factCache) setNames(names map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if next := *m.current.Load(); !maps.Equal(next.Names, names) {
		next.Names = names
		m.current.Store(&next)
	}
}

// setListedAccounts replaces the accounts of the names that are or were listed, and reports whether they changed.
func (m *factCache) setListedAccounts(accounts map[string]map[string]time.Time) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := *m.current.Load()
	if maps.EqualFunc(next.ListedAccounts, accounts, maps.Equal) {
		return false
	}
	next.ListedAccounts = accounts
	m.current.Store(&next)
	return true
}

// setAbsences replaces the absences, and reports whether they changed. It ignores a read that a later one has overtaken.
func (m *factCache) setAbsences(absences map[string]approvals.Absence, read int64) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if read < m.absencesRead {
		return false
	}
	m.absencesRead = read
	next := *m.current.Load()
	if maps.Equal(next.Absences, absences) {
		return false
	}
	next.Absences = absences
	m.current.Store(&next)
	return true
}

// addRevoked adds revoked passkeys and reports whether any is new. It never removes one, because an older read may end
// after a newer one. It takes ownership of the map.
func (m *factCache) addRevoked(revoked map[string]bool) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := *m.current.Load()
	maps.Copy(revoked, next.RevokedPasskeys)
	if len(revoked) == len(next.RevokedPasskeys) {
		return false
	}
	next.RevokedPasskeys = revoked
	m.current.Store(&next)
	return true
}

// merge returns a copy of old with add applied, or nil if no value changed. plain returns a fact's id and its value
// without the fields that the comparison ignores.
func merge[T any](m *factCache, of kind, old map[string]T, add []fact[T], plain func(T) (string, T)) map[string]T {
	var out map[string]T
	for _, f := range add {
		id, value := plain(f.value)
		k := key{of, id}
		if at, known := m.fetchedAt[k]; id == "" || known && at.After(f.at) {
			continue
		}
		m.fetchedAt[k] = f.at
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
func (m *factCache) evict(users map[string]policy.SlackUser) {
	if len(users) <= maxUsers {
		return
	}
	ids := slices.SortedFunc(maps.Keys(users), func(a, b string) int {
		return cmp.Or(m.fetchedAt[key{ofUser, a}].Compare(m.fetchedAt[key{ofUser, b}]), cmp.Compare(a, b))
	})
	for _, id := range ids[:len(users)-maxUsers*9/10] {
		delete(users, id)
		delete(m.fetchedAt, key{ofUser, id})
		delete(m.invalidatedAt, key{ofUser, id})
	}
}
