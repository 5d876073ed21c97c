package service

import (
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"countersign/approvals"
	"countersign/egress"
	"countersign/policy"
)

// change lists the added, removed and changed names of one kind, such as rules.
type change struct {
	kind                    string
	added, removed, changed []string
}

// ConfigDiff lists by name what differs between two configurations.
type ConfigDiff struct {
	kinds []change
	// reordered is set if the remaining rules changed order. That matters because the first match wins.
	reordered bool
}

func diffConfigs(before, after *policy.Config) ConfigDiff {
	return ConfigDiff{
		kinds: []change{
			diffByName("rules", before.Rules, after.Rules, func(r policy.Rule) string { return r.Name }),
			diffByName("runs", before.Runs, after.Runs, func(r policy.Run) string { return r.Name }),
			diffByName("people", before.People, after.People, func(p approvals.Person) string { return p.Name }),
			diffByName("groups", before.Groups, after.Groups, func(g policy.Group) string { return g.Name }),
			diffByName("callers", before.Callers, after.Callers, func(c policy.Caller) string { return c.Name }),
			diffByName("upstreams", before.Upstreams, after.Upstreams, func(u policy.Upstream) string { return u.Name }),
			diffAbsences(before, after),
			diffByName("operators", withRole(before, before.Operator), withRole(after, after.Operator), strings.Clone),
			diffByName("auditors", withRole(before, before.Auditor), withRole(after, after.Auditor), strings.Clone),
			diffByName("logins", before.Logins(), after.Logins(), func(l policy.Login) string { return l.Issuer }),
			diffByName("signing_keys", publicKeys(before), publicKeys(after), strings.Clone),
		},
		reordered: reordered(before.Rules, after.Rules),
	}
}

// diffByName compares two lists of named items.
func diffByName[T any](kind string, before, after []T, name func(T) string) change {
	out := change{kind: kind}
	old := make(map[string]T, len(before))
	for _, x := range before {
		old[name(x)] = x
	}
	for _, x := range after {
		was, known := old[name(x)]
		delete(old, name(x))
		switch {
		case !known:
			out.added = append(out.added, name(x))
		case !reflect.DeepEqual(was, x):
			out.changed = append(out.changed, name(x))
		}
	}
	for _, x := range before {
		if _, left := old[name(x)]; left {
			out.removed = append(out.removed, name(x))
		}
	}
	return out
}

// diffAbsences compares who is away.
func diffAbsences(before, after *policy.Config) change {
	list := func(c *policy.Config) (out []absence) {
		away := c.Directory().Away
		for _, p := range c.People {
			if a, ok := away[p.Name]; ok {
				out = append(out, absence{p.Name, a})
			}
		}
		return out
	}
	return diffByName("absences", list(before), list(after), func(a absence) string { return a.person })
}

type absence struct {
	person string
	approvals.Absence
}

// withRole lists the people who have a role.
func withRole(c *policy.Config, role func(person string) bool) (out []string) {
	for _, p := range c.People {
		if role(p.Name) {
			out = append(out, p.Name)
		}
	}
	return out
}

// publicKeys returns the public halves of the callback signing keys. A loaded configuration has no invalid key.
func publicKeys(c *policy.Config) (out []string) {
	for _, text := range c.Signing.Keys {
		if key, err := egress.ParseSigningKey(text.Reveal()); err == nil {
			out = append(out, key.PublicKey().String())
		}
	}
	return out
}

func reordered(before, after []policy.Rule) bool {
	place := make(map[string]int, len(before))
	for i, r := range before {
		place[r.Name] = i
	}
	last := -1
	for _, r := range after {
		if i, stayed := place[r.Name]; stayed {
			if i < last {
				return true
			}
			last = i
		}
	}
	return false
}

// maxNamed bounds the names of one kind in a log line.
const maxNamed = 20

func truncateNames(names []string) []string {
	if len(names) <= maxNamed {
		return names
	}
	return append(names[:maxNamed:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
}

// attrs returns one log attribute for each non-empty list.
func (c ConfigDiff) attrs() (out []slog.Attr) {
	for _, k := range c.kinds {
		for _, part := range []struct {
			what  string
			names []string
		}{{"added", k.added}, {"removed", k.removed}, {"changed", k.changed}} {
			if len(part.names) > 0 {
				out = append(out, slog.Any(k.kind+"_"+part.what, truncateNames(part.names)))
			}
		}
	}
	if c.reordered {
		out = append(out, slog.Bool("rules_reordered", true))
	}
	return out
}

// String returns the changes as one line.
func (c ConfigDiff) String() string {
	var out []string
	for _, a := range c.attrs() {
		words := strings.ReplaceAll(a.Key, "_", " ")
		if names, ok := a.Value.Any().([]string); ok {
			words += ": " + strings.Join(names, ", ")
		}
		out = append(out, words)
	}
	if len(out) == 0 {
		return "no policy changes"
	}
	return strings.Join(out, "; ")
}
