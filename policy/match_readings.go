package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
)

// splitPath splits and unescapes a path. It returns false if the upstream does not accept the path.
func (u Upstream) splitPath(escaped string) ([]string, bool) {
	if len(u.Paths) == 0 {
		return urlpath.Split(escaped)
	}
	if u.pathOptions().Check(escaped) != nil {
		return nil, false
	}
	return urlpath.Segments(escaped), true
}

// matchRules finds the rules of a call. A preset accepts paths that servers split in different ways, such as one with //
// or %2F. The rules of each such reading are added.
func (c *Config) matchRules(q *cel.Input, u Upstream, path []string) ruleMatch {
	if len(u.Paths) == 0 {
		return c.matchSpellings(q, path)
	}
	others, bounded := urlpath.OtherReadings(q.Call.Path, u.pathOptions().ExactRouting)
	if !bounded {
		return ruleMatch{exact: exactMatch{match{rule: -1, path: path, unreadable: true}}}
	}
	m := c.matchSegments(q, path, -1)
	for _, reading := range others {
		if _, denied := c.denial(m); denied {
			break
		}
		other := c.matchReading(q, u, reading, m.exact)
		for _, x := range other.success {
			if !reading.Alias || c.aliasCounts(m.exact, x, reading) {
				m.success = append(m.success, x)
			}
		}
		for _, x := range other.all() {
			if !reading.Alias || c.aliasCounts(m.exact, x, reading) {
				m.added = append(m.added, rerouted(x))
			}
		}
	}
	return m
}

// matchReading returns the rules for another reading of the path. That reading may be another operation: a server that
// resolves /bucket/a/.. finds a bucket, and not an object.
func (c *Config) matchReading(q *cel.Input, u Upstream, reading urlpath.Reading, exact exactMatch) ruleMatch {
	if written := q.Operation; !reading.Alias { // an alias has the same route
		defer func() { q.Operation = written }()
		q.Operation = u.api().Describe(q.Call, reading.Segments, q.Reading())
	}
	return c.matchSegments(q, reading.Segments, exact.rule)
}

// matchSegments is [Config.matchSpellings], but a rule whose path has %2F also matches a plain slash there. Of the rules
// that allow, that holds only for written, which is the exact rule of the path as it is written, or -1.
func (c *Config) matchSegments(q *cel.Input, path []string, written int) ruleMatch {
	m := c.matchSpellings(q, path)
	for _, i := range c.rules.encodedSlash {
		isEarlier := i < m.exact.rule
		adds := isEarlier && c.Rules[i].Action != approvals.ActionAllow
		replaces := i == written && (isEarlier || m.exact.rule < 0)
		if !adds && !replaces {
			continue
		}
		regrouped := c.matchSpellings(q, c.rules.paths[i].Regroup(path)).all()
		at := slices.IndexFunc(regrouped, func(x match) bool { return x.rule == i })
		switch {
		case at < 0:
		case replaces:
			m.exact = exactMatch{regrouped[at]}
			m.added = slices.DeleteFunc(m.added, func(x addedMatch) bool { return x.rule > i })
		default:
			m.added = append(m.added, rerouted(regrouped[at]))
		}
	}
	return m
}

// aliasCounts reports whether a rule for an alias applies to the call. A {name} may hold an encoded slash, so it does not
// if the alias merely falls through to a more general rule, or to none.
func (c *Config) aliasCounts(exact exactMatch, alias match, reading urlpath.Reading) bool {
	if c.rules.paths[exact.rule].TakesRest(reading.From) {
		return true
	}
	return alias.rule >= 0 && (alias.rule < exact.rule || !c.rules.paths[alias.rule].Matches(exact.path))
}

// rerouted adds a match whose path has other segments than the call.
func rerouted(x match) addedMatch {
	x.rerouted = true
	return addedMatch{x, "it matches " + shownPath(x.path) + ", which is how a server may read the path"}
}

func shownPath(path []string) string { return phrase.Shorten("/" + urlpath.Join(path)) }
