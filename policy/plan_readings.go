package policy

import (
	"reflect"
	"slices"

	"countersign/approvals"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/phrase"
	"countersign/policy/internal/urlpath"
)

// ruleMatch is the rule that decides a call.
type ruleMatch struct {
	// rule is an index into Config.Rules, or -1. err is the error of its condition.
	rule int
	err  error
	// path is the reading that the rule was found for.
	path []string
	// ambiguous is the reason for a denial that comes from the readings of the path, or "".
	ambiguous string
}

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

// matchRule finds the rule for a call. A preset accepts paths that servers read in different ways. The rules are then
// evaluated for every reading, and the strictest result counts.
func (c *Config) matchRule(q *cel.Input, u Upstream, path []string) ruleMatch {
	if len(u.Paths) == 0 {
		rule, err := c.ruleFor(q, path)
		return ruleMatch{rule: rule, err: err, path: path}
	}
	others, bounded := urlpath.OtherReadings(q.Call.Path, u.pathOptions().ExactRouting)
	if !bounded {
		return ruleMatch{rule: -1, path: path, ambiguous: badPath}
	}
	written := c.matchReading(q, path, -1)
	strictest := written
	for _, reading := range others {
		if c.actionOf(strictest) == approvals.ActionDeny {
			break
		}
		if m := c.matchReading(q, reading.Segments, written.rule); !reading.Alias || c.aliasCounts(written, m, reading) {
			strictest = c.stricter(strictest, m, reading)
		}
	}
	return strictest
}

// matchedPath returns the reading of a call's path that a rule matched, which gives the rule's variables their values.
func (c *Config) matchedPath(q *cel.Input, rule int) []string {
	u, _ := c.Upstream(q.Call.Upstream)
	path, plain := u.splitPath(q.Call.Path)
	if plain && len(u.Paths) > 0 {
		if m := c.matchRule(q, u, path); m.rule == rule {
			return m.path
		}
	}
	return path
}

// matchReading is [Config.ruleFor], but a rule whose path has %2F also matches a plain slash there. Of the rules that
// allow, that holds only for the one that matched the path as it is written.
func (c *Config) matchReading(q *cel.Input, path []string, written int) ruleMatch {
	rule, err := c.ruleFor(q, path)
	for _, i := range c.rules.encodedSlash {
		if rule >= 0 && i >= rule || i != written && (rule < 0 || c.Rules[i].Action == approvals.ActionAllow) {
			continue
		}
		regrouped := c.rules.paths[i].Regroup(path)
		if found, unclear := c.ruleFor(q, regrouped); found == i {
			return ruleMatch{rule: i, err: unclear, path: regrouped}
		}
	}
	return ruleMatch{rule: rule, err: err, path: path}
}

// aliasCounts reports whether the result for an alias may override the one for the written path. A {name} may hold an
// encoded slash, so it does not count if the alias merely falls through to a more general rule, or to none.
func (c *Config) aliasCounts(written, alias ruleMatch, reading urlpath.Reading) bool {
	if c.rules.paths[written.rule].TakesRest(reading.From) {
		return true
	}
	return alias.rule >= 0 && (alias.rule < written.rule || !c.rules.paths[alias.rule].Matches(written.path))
}

// stricter combines the result so far, which is not a denial, with that of another reading.
func (c *Config) stricter(before, m ruleMatch, reading urlpath.Reading) ruleMatch {
	switch {
	case m.rule < 0:
		m.ambiguous = "a server may read the path as " + shownPath(m.path) + ", and no rule matches that"
		return m
	case c.actionOf(m) == approvals.ActionDeny:
		return m
	case c.actionOf(before) == approvals.ActionAllow:
		if c.actionOf(m) == approvals.ActionApprove || c.Rules[m.rule].Sensitive {
			return m
		}
		return before
	case c.actionOf(m) == approvals.ActionAllow, sameApprovals(c.Rules[before.rule], c.Rules[m.rule]):
		return before
	case reading.Alias && m.rule < before.rule && c.rules.paths[m.rule].IsLiteral(reading.From):
		return m // an earlier rule names this very resource, such as /refs/heads/main for /refs/heads%2Fmain
	case refines(c.Rules[before.rule], c.Rules[m.rule]):
		return before
	}
	return ruleMatch{rule: -1, path: before.path, ambiguous: "a server may read the path as " + shownPath(m.path) +
		", which needs other approvals; an operator can give both rules the same settings, or add exact_routing to the upstream's paths if the server routes before it decodes"}
}

func (c *Config) actionOf(m ruleMatch) approvals.Action {
	if m.rule < 0 || m.err != nil {
		return approvals.ActionDeny
	}
	return c.Rules[m.rule].Action
}

// sameApprovals reports whether two rules differ only in their names and in what they match.
func sameApprovals(a, b Rule) bool {
	a.Name, a.Match = b.Name, b.Match
	return reflect.DeepEqual(a, b)
}

// refines reports whether a rule only adds a summary or redactions to another. The other must have no summary, because
// approvers would not see it.
func refines(rule, other Rule) bool {
	if other.Summary != nil || slices.ContainsFunc(other.Redact, func(part string) bool { return !slices.Contains(rule.Redact, part) }) {
		return false
	}
	rule.Summary, rule.Redact = nil, other.Redact
	return sameApprovals(rule, other)
}

func shownPath(path []string) string { return phrase.Shorten("/" + urlpath.Join(path)) }
