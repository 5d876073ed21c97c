package policy

import (
	"fmt"
	"iter"
	"slices"

	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// maxAtoms bounds the search for rules that several earlier rules hide together. A rule that a
// single rule hides is always found.
const maxAtoms = 2_000_000

// checkReach reports rules that can never match because earlier rules, alone or together, match all their calls. A rule
// with a condition hides only rules with the same condition.
func (d *decoder) checkReach() {
	d.checkConditions()
	left, earlier := maxAtoms, make(prefixIndex)
	for j := range d.draft.rules {
		later := &d.draft.rules[j]
		if later.broken {
			continue
		}
		var before []*ruleDraft // the rules that may hide a part of it
		for _, i := range earlier.candidates(later) {
			if r := &d.draft.rules[i]; r.spans(later) {
				before = append(before, r)
			}
		}
		if later.Budget == nil && !later.Continue { // otherwise its calls can reach later rules
			earlier.add(later, j)
		}
		hint := ""
		if later.Continue {
			hint = "put it before the rules that it should add to"
		}
		switch by := d.hidden(later, before, &left); len(by) {
		case 0:
		case 1:
			d.Problem(later.name.At, hint, "rule %q can never match: rule %q before it (%s) matches every call it does",
				later.Name, by[0].Name, by[0].at.RelativeTo(later.at))
		default:
			d.Problem(later.name.At, hint, "rule %q can never match: the rules %s before it together match every call it does",
				later.Name, ruleNames(by, later.at))
		}
	}
}

// prefixIndex groups rule numbers by the literal start of their path and by their condition, so
// that checkReach does not compare every pair of rules.
type prefixIndex map[prefixKey][]int

type prefixKey struct{ path, when string }

func (x prefixIndex) add(r *ruleDraft, number int) {
	prefixes := r.route.LiteralPrefixes()
	key := prefixKey{prefixes[len(prefixes)-1], r.Match.When}
	x[key] = append(x[key], number)
}

// candidates returns, in order, the rules that may span a later one.
func (x prefixIndex) candidates(later *ruleDraft) []int {
	var out []int
	for _, prefix := range later.route.LiteralPrefixes() {
		out = append(out, x[prefixKey{prefix, ""}]...)
		if later.Match.When != "" {
			out = append(out, x[prefixKey{prefix, later.Match.When}]...)
		}
	}
	slices.Sort(out)
	return out
}

// hidden returns the earlier rules that hide a later one, preferring a single rule. It returns nil if the later rule is
// reachable.
func (d *decoder) hidden(later *ruleDraft, before []*ruleDraft, left *int) []*ruleDraft {
	if len(before) == 0 {
		return nil
	}
	methods, callers := d.methodsOf(*later), d.callersOf(*later)
	for _, earlier := range before {
		if earlier.covers(later, methods, callers) {
			return []*ruleDraft{earlier}
		}
	}
	return d.together(before, later, callers, left)
}

// spans reports whether a rule's path, tools, operations and condition match everything that a later rule's do.
func (r *ruleDraft) spans(later *ruleDraft) bool {
	if !r.route.Covers(later.route) || !coversTools(r.Match.Tools, later.Match.Tools) || !r.Match.coversOperations(&later.Match) {
		return false
	}
	if r.Match.When == "" {
		return true
	}
	// The same text is a different condition when the path has its variables elsewhere.
	return r.Match.When == later.Match.When &&
		(r.when.Condition != nil && !r.when.AnyVars || r.Match.Path == later.Match.Path)
}

// covers reports whether a rule that spans a later one also matches all its upstreams, methods and callers.
func (r *ruleDraft) covers(later *ruleDraft, methods []string, callers []callerDraft) bool {
	return (r.Match.Upstream == "" || r.Match.Upstream == later.Match.Upstream) &&
		(len(r.Match.Methods) == 0 || includes(r.Match.Methods, methods)) &&
		(len(r.Match.Callers) == 0 || !slices.ContainsFunc(callers, func(c callerDraft) bool {
			return !slices.Contains(r.Match.Callers, c.name.Text)
		}))
}

// atom is the smallest part of a rule that others can hide.
type atom struct{ upstream, method, caller string }

func (r *ruleDraft) has(a atom) bool {
	return (r.Match.Upstream == "" || r.Match.Upstream == a.upstream) &&
		(len(r.Match.Methods) == 0 || slices.Contains(r.Match.Methods, a.method)) &&
		(len(r.Match.Callers) == 0 || slices.Contains(r.Match.Callers, a.caller))
}

// together returns the rules that jointly hide a later one. It returns nil if the rule is reachable, or if the budget
// of comparisons in left runs out.
func (d *decoder) together(before []*ruleDraft, later *ruleDraft, callers []callerDraft, left *int) []*ruleDraft {
	used := make(map[int]bool)
	for a := range d.atoms(later, callers) {
		by := slices.IndexFunc(before, func(r *ruleDraft) bool {
			*left--
			return r.has(a)
		})
		if by < 0 || *left < 0 {
			return nil
		}
		used[by] = true
	}
	var out []*ruleDraft
	for i, r := range before {
		if used[i] {
			out = append(out, r)
		}
	}
	return out
}

// atoms yields the upstreams, methods and callers of the calls that a rule can match.
func (d *decoder) atoms(r *ruleDraft, callers []callerDraft) iter.Seq[atom] {
	methods := make(map[string][]string, len(d.draft.upstreams))
	for _, u := range d.draft.upstreams {
		methods[u.name.Text] = u.Methods
	}
	return func(yield func(atom) bool) {
		for _, c := range callers {
			for _, u := range c.upstreams {
				if r.Match.Upstream != "" && r.Match.Upstream != u.Text {
					continue
				}
				for _, method := range methods[u.Text] {
					asked := len(r.Match.Methods) == 0 || slices.Contains(r.Match.Methods, method)
					if asked && !yield(atom{u.Text, method, c.name.Text}) {
						return
					}
				}
			}
		}
	}
}

// ruleNames lists a few rules with their places.
func ruleNames(rules []*ruleDraft, seen yamlfile.Pos) string {
	var out []string
	for _, r := range rules {
		out = append(out, fmt.Sprintf("%q (%s)", r.Name, r.at.RelativeTo(seen)))
	}
	return phrase.List(out, "and")
}

func includes(all, some []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

// methodsOf lists the methods of the calls that a rule can match.
func (d *decoder) methodsOf(r ruleDraft) []string {
	if len(r.Match.Methods) > 0 {
		return r.Match.Methods
	}
	for _, u := range d.draft.upstreams {
		if r.Match.Upstream != "" && u.name.Text == r.Match.Upstream {
			return u.Methods
		}
	}
	return Methods()
}

// callersOf lists the callers whose calls a rule can match.
func (d *decoder) callersOf(r ruleDraft) []callerDraft {
	var out []callerDraft
	for _, c := range d.draft.callers {
		named := len(r.Match.Callers) == 0 || slices.Contains(r.Match.Callers, c.name.Text)
		allowed := r.Match.Upstream == "" || slices.Contains(yamlfile.Texts(c.upstreams), r.Match.Upstream)
		if named && allowed {
			out = append(out, c)
		}
	}
	return out
}
