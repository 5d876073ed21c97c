package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy/yamlfile"
)

// checkUnique reports each rule with unique that a call could get past.
func (d *decoder) checkUnique() {
	kinds := make(map[string]*ruleDraft)
	for i := range d.draft.rules {
		r := &d.draft.rules[i]
		if r.broken || r.Unique == nil {
			continue
		}
		switch first := kinds[r.Unique.Kind]; {
		case !r.Continue:
			d.Problem(r.uniqueAt, "move unique to an earlier rule with continue: true", "unique needs continue, so that it holds whichever rule decides a call")
		case r.Match.Upstream == "":
			d.Problem(r.uniqueAt, "set match.upstream", "a rule with unique must name its upstream")
		case first != nil && !aligned(first.Unique.By, r.Unique.By):
			d.Problem(r.uniqueAt, "list the same values in the same order, or choose another kind",
				"rule %q has the same kind with another number or order of values, so their calls would never collide", first.Name)
		default:
			kinds[r.Unique.Kind] = r
			d.checkUniqueOrder(i)
			d.warnOfUniqueValues(r)
			if r.Unique.asks() {
				d.checkCopiesAreAsked(i)
			} else {
				d.warnOfNoOperator(r)
			}
		}
	}
}

// aligned reports whether two lists of expressions have one length, and no field of the same name in different places.
func aligned(a, b []string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		_, field, _ := strings.Cut(a[i], ".")
		same := func(other string) bool { _, name, found := strings.Cut(other, "."); return found && name == field }
		if !same(b[i]) && slices.ContainsFunc(b, same) {
			return false
		}
	}
	return true
}

func (d *decoder) checkUniqueOrder(i int) {
	r := &d.draft.rules[i]
	for j := range d.draft.rules {
		switch other := &d.draft.rules[j]; {
		case other.broken || other.Continue || other.Action == approvals.ActionDeny || !r.mayOverlap(other):
		case other.Record == RecordAccess:
			d.Problem(r.uniqueAt, "set match.methods, such as [POST]", "unique needs a ticket, but rule %q may send the same calls with record: access", other.Name)
			return
		case j < i:
			d.Problem(r.uniqueAt, fmt.Sprintf("put rule %q before it", r.Name), "rule %q comes first, and may send the same calls without the check of unique", other.Name)
			return
		}
	}
}

// checkCopiesAreAsked reports a rule with copies: ask under which a copy may reach no person.
func (d *decoder) checkCopiesAreAsked(i int) {
	r, asked := &d.draft.rules[i], false
	for j := range d.draft.rules {
		other := &d.draft.rules[j]
		if other.broken || other.Budget != nil || !r.mayOverlap(other) {
			continue
		}
		hasStages := other.Action == approvals.ActionApprove
		switch {
		case hasStages && d.takesAllCalls(other, r):
			return
		case hasStages:
			asked = true
		case other.Match.Reads != nil && *other.Match.Reads: // the copy of a read does no harm
		case other.Action == approvals.ActionAllow && !other.Continue:
			report := d.Problem
			if r.Match.When != "" && other.Match.When != "" { // the conditions may exclude each other
				report = d.Warn
			}
			report(r.uniqueAt, "give that rule a budget, and follow it with a rule that has stages",
				"rule %q allows these calls, so it sends a copy without asking anyone", other.Name)
			return
		}
	}
	if !asked {
		d.Warn(r.uniqueAt, "add a rule with stages for these calls", "no rule asks about these calls, so a copy is denied")
	}
}

// takesAllCalls reports whether a rule matches every call of r.
func (d *decoder) takesAllCalls(rule, r *ruleDraft) bool {
	methods := r.Match.Methods
	if len(methods) == 0 {
		methods = []string{"POST", "PUT", "PATCH", "DELETE"} // the copy of a read does no harm
	}
	callers := slices.DeleteFunc(slices.Clone(d.draft.callers), func(c callerDraft) bool { return !r.matchesCaller(c) })
	return rule.spans(r) && rule.covers(r, methods, callers)
}

// matchesCaller reports whether a caller can submit a call that the rule matches. The rule must name its upstream.
func (r *ruleDraft) matchesCaller(c callerDraft) bool {
	return mayShare(r.Match.Callers, []string{c.name.Text}) && slices.Contains(yamlfile.Texts(c.upstreams), r.Match.Upstream)
}

// warnOfUniqueValues warns about values that can differ for the same call, or that cover only a part of it.
func (d *decoder) warnOfUniqueValues(r *ruleDraft) {
	for _, e := range r.Unique.by {
		for _, variable := range []string{"on_behalf_of", "caller.name", "caller.owners", "now"} {
			if e.Uses[variable] {
				d.Warn(r.uniqueAt, "read an ID from the call instead, such as body.employee",
					"unique reads %s, so the same call is sent again once that value has changed", variable)
			}
		}
		for _, list := range e.IndexedLists() {
			if !d.deniesBySize(r, list) {
				d.Warn(r.uniqueAt, fmt.Sprintf("deny the calls with size(%s) > 1", list), "unique reads one item of %s, so its other items can be sent again", list)
			}
		}
	}
}

// deniesBySize reports whether a rule denies some of r's calls by the size of a list.
func (d *decoder) deniesBySize(r *ruleDraft, list string) bool {
	for i := range d.draft.rules {
		other := &d.draft.rules[i]
		readsSize := other.when.Condition != nil && slices.Contains(other.when.Fields, list) && strings.Contains(other.Match.When, "size(")
		if readsSize && other.Action == approvals.ActionDeny && other.mayOverlap(r) {
			return true
		}
	}
	return false
}

// warnOfNoOperator warns if no one may record the finding that frees a value in doubt. A requester may not.
func (d *decoder) warnOfNoOperator(r *ruleDraft) {
	dir, names := d.directory(), yamlfile.Texts(d.draft.operators)
	byGroup := slices.ContainsFunc(names, func(name string) bool { return dir.Live[name] != "" })
	byLogin := slices.ContainsFunc(d.draft.logins, func(l loginDraft) bool { return l.Roles != nil && len(l.Roles.Operators) > 0 })
	if byGroup || byLogin { // their members are not known here
		return
	}
	operators := slices.Collect(maps.Keys(dir.Members(names)))
	if len(operators) == 0 {
		d.Warn(r.uniqueAt, "list a person under operators", "there is no operator, so no one can free a %s that is in doubt", r.Unique.Kind)
		return
	}
	for _, c := range d.draft.callers {
		if r.matchesCaller(c) && includes(dir.Owners[c.name.Text], operators) {
			d.Warn(r.uniqueAt, "add an operator who does not own that caller",
				"every operator owns the caller %q, so no one can free a %s of it that is in doubt", c.name.Text, r.Unique.Kind)
		}
	}
}
