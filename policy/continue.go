package policy

import (
	"fmt"
	"slices"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/policy/cel"
	"countersign/policy/yamlfile"
)

// whyContinues completes "Rule … was added: " for a rule with continue that matches the call as it is written.
const whyContinues = "it matches, and adds to the rule that decides"

// Fields that a rule with continue cannot have, and those that it can have only with stages. Other checks cover the rest.
var (
	decidingFields = []string{"action", "budget", "record", "summary", "report", "preview", "batch", "success", "success_when"}
	stagedFields   = []string{"expires_in", "execute_within", "distinct", "on_stale", "confirm", "break_glass", "grants"}
)

// checkContinue reports the fields with which a rule would do more than add, or would do nothing.
func (d *decoder) checkContinue(r ruleDraft, n ast.Node) {
	m, ok := n.(*ast.MappingNode)
	if !ok || !r.Continue {
		return
	}
	for _, field := range decidingFields {
		if yamlfile.HasField(m, field) {
			d.Problem(r.continueAt, "remove continue, or move "+field+" to a later rule", "a rule with continue only adds to the rule that decides, so it cannot have %s", field)
		}
	}
	if r.Action == approvals.ActionApprove {
		return
	}
	for _, field := range stagedFields {
		if yamlfile.HasField(m, field) {
			d.Problem(r.continueAt, "", "%s applies only to rules with stages", field)
		}
	}
	if r.action.Text == "" && len(r.Redact) == 0 && r.Justification == nil && !r.Sensitive && !r.KeyRequired && r.Unique == nil {
		d.Problem(r.continueAt, "add stages, redact, justification, sensitive, idempotency_key or unique", "the rule adds nothing")
	}
}

// OwnTimes returns the rule's ExpiresIn and ExecuteWithin. A time is zero if the rule has Continue and does not state it.
func (r Rule) OwnTimes() (expiresIn, executeWithin time.Duration) {
	if !r.yieldsExpiresIn {
		expiresIn = r.ExpiresIn
	}
	if !r.yieldsExecuteWithin {
		executeWithin = r.ExecuteWithin
	}
	return expiresIn, executeWithin
}

// alsoAt returns a configuration whose plans also have the rules with continue and stages that match a call at another time.
func (c *Config) alsoAt(at time.Time) *Config {
	if len(c.rules.continuing) == 0 {
		return c
	}
	out := *c
	out.otherTimes = append(slices.Clone(c.otherTimes), at)
	return &out
}

// addedAtOtherTimes returns the rules that [Config.alsoAt] adds to a call.
func (c *Config) addedAtOtherTimes(q *cel.Input, upstream Upstream, path []string) (out []addedMatch) {
	if !c.rules.timed {
		return nil
	}
	for _, at := range c.otherTimes {
		out = append(out, c.matchRules(inputAt(q, at), upstream, path).added...)
	}
	return slices.DeleteFunc(out, func(x addedMatch) bool {
		return x.rule < 0 || !c.Rules[x.rule].Continue || c.Rules[x.rule].Action != approvals.ActionApprove
	})
}

// keepTicketTimes undoes how rules with continue have shortened the times of today's plan for a ticket. Those that the
// ticket had at its submit are in its own deadlines. The others must not expire it before their approvers were asked.
func (c *Config) keepTicketTimes(today *approvals.Plan, t approvals.Ticket) {
	if today.Addition == nil {
		return
	}
	exact := slices.IndexFunc(c.Rules, func(r Rule) bool { return r.Name == exactRuleOf(*today) })
	deciding := slices.DeleteFunc(c.rulesOf(*today), func(r Rule) bool { return r.Continue || r.Action != approvals.ActionApprove })
	expiresIn, executeWithin := shortestTimes(deciding, c.Rules[exact])
	if t.SentOnRepeat() {
		executeWithin = repeatWithin(approvals.ActionApprove, deciding)
	}
	today.ExpiresIn = max(today.ExpiresIn, expiresIn)
	if t.Plan.Round == 0 {
		today.ExecuteWithin = max(today.ExecuteWithin, executeWithin)
	}
}

// checkOrder reports rules that do not guard where they stand.
func (d *decoder) checkOrder() {
	for i := range d.draft.rules {
		r, later := &d.draft.rules[i], d.draft.rules[i+1:]
		switch {
		case r.broken:
		case r.Continue:
			decides := func(other ruleDraft) bool { return !other.Continue && (other.broken || r.mayOverlap(&other)) }
			if slices.ContainsFunc(later, decides) {
				continue
			}
			report := d.Warn
			if slices.ContainsFunc(d.draft.rules[:i], func(other ruleDraft) bool { return decides(other) && other.Action != approvals.ActionDeny }) {
				report = d.Problem // that rule sends the calls without this one's guard
			}
			report(r.continueAt, "put it before the rules that it should add to", "rule %q adds to no rule: no later rule matches its calls", r.Name)
		case r.Action == approvals.ActionApprove && r.when.Condition != nil && r.when.Uses["now"]:
			d.warnOfTakenCalls(r, later)
		}
	}
}

// warnOfTakenCalls warns if a rule that asks by the time can take a call from a later rule that guards it better.
func (d *decoder) warnOfTakenCalls(r *ruleDraft, later []ruleDraft) {
	methods, callers := d.methodsOf(*r), d.callersOf(*r)
	for i := range later {
		other := &later[i]
		if other.broken || !r.mayOverlap(other) {
			continue
		}
		if guard := lostGuard(r.Rule, other.Rule); guard != "" {
			d.Warn(r.name.At, fmt.Sprintf("set continue: true so that both rules apply, or put rule %q first", other.Name),
				"rule %q asks by the time, and can take calls from rule %q, which %s", r.Name, other.Name, guard)
			return
		}
		if other.Budget == nil && !other.Continue && other.spans(r) && other.covers(r, methods, callers) {
			return // its calls would reach no further rule
		}
	}
}

// lostGuard says what a call loses if a rule decides it in place of a later one, or returns "".
func lostGuard(r, later Rule) string {
	hidden := display.NewRedaction(r.Redact)
	shown := slices.IndexFunc(later.Redact, func(field string) bool { return !slices.Contains(r.Redact, field) && !hidden.Hides(field) })
	switch {
	case later.Action == approvals.ActionDeny:
		return "denies them"
	case shown >= 0:
		return "redacts " + later.Redact[shown]
	case needsPasskey(later) && !needsPasskey(r):
		return "needs a passkey"
	}
	return ""
}

// GlassBlockers names each rule with continue that asks without a break_glass or without own_calls, with the first later
// rule from which it may take that away, and the setting.
func (c *Config) GlassBlockers() (found [][3]string) {
	for i, r := range c.Rules {
		added := ruleDraft{Rule: r, route: c.rules.paths[i]}
		for j := i + 1; j < len(c.Rules) && r.Continue && r.Action == approvals.ActionApprove; j++ {
			later := c.Rules[j]
			if setting := lostBypass(r.BreakGlass, later.BreakGlass); setting != "" && added.mayOverlap(&ruleDraft{Rule: later, route: c.rules.paths[j]}) {
				found = append(found, [3]string{r.Name, later.Name, setting})
				break
			}
		}
	}
	return found
}

func lostBypass(added, own *approvals.BreakGlass) (setting string) {
	switch {
	case own != nil && added == nil:
		return "break_glass"
	case own != nil && own.OwnCalls && !added.OwnCalls:
		return "own_calls"
	}
	return ""
}

// mayOverlap reports whether one call could match two rules. It ignores their conditions.
func (r *ruleDraft) mayOverlap(other *ruleDraft) bool {
	a, b := r.Match, other.Match
	sameUpstream := a.Upstream == "" || b.Upstream == "" || a.Upstream == b.Upstream
	sameEffect := a.Reads == nil || b.Reads == nil || *a.Reads == *b.Reads
	return sameUpstream && sameEffect && !a.onlyWritesBeside(b) && !b.onlyWritesBeside(a) && r.route.MayOverlap(other.route, false) &&
		mayShare(a.Callers, b.Callers) && mayShare(a.Methods, b.Methods) && mayShare(a.Tools, b.Tools) && mayShare(lowered(a.Operations), lowered(b.Operations))
}

// onlyWritesBeside reports whether a match has reads: false, and another has only GET and HEAD.
func (m Match) onlyWritesBeside(other Match) bool {
	return m.Reads != nil && !*m.Reads && len(other.Methods) > 0 && includes([]string{"GET", "HEAD"}, other.Methods)
}
