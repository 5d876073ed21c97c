package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
)

// formReach says which rules the calls of a form can get, whatever is entered.
type formReach struct {
	// asking has the rules that may ask approvers.
	asking []Rule
	// decides is the rule that allows or denies all calls that reach it, or nil.
	decides *Rule
	// stripe is set if the call goes to Stripe.
	stripe bool
}

// reachOf follows a form's call through the rules. In doubt, a rule may match, and later rules may match too.
func (c *Config) reachOf(f formDraft) (out formReach) {
	u, _ := c.Upstream(f.Call.Upstream)
	caller, _ := c.Caller(f.Caller)
	call := f.Call.constantPart()
	path, _ := u.splitPath(call.Path)
	shape := f.Call.pathShape()
	ended := false
	for i, r := range c.Rules {
		route := c.rules.paths[i]
		fits := route.Fits(path, true) || len(f.Call.path.expressions) > 0 && route.MayOverlap(shape, false)
		if ended && !r.Continue || r.Budget != nil || !fits || !f.mayMatch(r.Match, urlpath.Template{}, path) {
			continue
		}
		q := c.input(caller, "", call, time.Time{})
		out.stripe = q.Operation.StripeUnits
		holds, known := f.settles(c.rules.when[i], q, &route, path)
		if known && !holds || !r.Match.matchesOperation(&q.Operation, true) {
			continue
		}
		always := known && route.Covers(shape)
		switch {
		case always && r.Action == approvals.ActionDeny && (r.Continue || len(out.asking) == 0):
			return formReach{decides: &c.Rules[i]}
		case len(r.Stages) > 0:
			out.asking = append(out.asking, r)
		case always && !r.Continue:
			out.decides = &c.Rules[i]
		}
		ended = ended || always && !r.Continue
	}
	return out
}

// seesAbsence matches the parts of a condition that give a result for a value that is missing, and not an error.
var seesAbsence = regexp.MustCompile(`\b(has|size|all|exists|exists_one|filter|map)\(|\bin\s+(body|form|query)\b`)

// settles evaluates a condition on the constant part of a form's call. known is false if the result may depend on what is
// entered, by whom, or when. when may be nil.
func (f formDraft) settles(when *cel.Condition, q *cel.Input, route *urlpath.Template, path []string) (holds, known bool) {
	if when == nil {
		return true, true
	}
	varies := func(use expressionUse) bool {
		part, name, _ := strings.Cut(use.place, ".")
		if part == "path" {
			return when.Uses["path"] || when.Uses["vars"]
		}
		// A missing member of JSON is an error, which false && … outweighs. A missing parameter is "", and a list is shorter.
		inList := strings.ContainsAny(name, "0123456789")
		top, _, _ := strings.Cut(name, ".")
		return (part != "body" || inList) && strings.Contains(when.Text, top)
	}
	if when.Uses["now"] || when.Uses["on_behalf_of"] || seesAbsence.MatchString(when.Text) || slices.ContainsFunc(f.uses, varies) {
		return false, false
	}
	holds, err := when.Eval(q, 0, route, path)
	return holds, err == nil
}

// constantPart returns the call without the values that have an expression. In the path, an x stands for each.
func (t FormCall) constantPart() approvals.Call {
	t.path = textTemplate{literals: []string{strings.Join(t.path.literals, "x")}}
	b := callBuilder{constantsOnly: true, mistakes: FormMistakes{}}
	return b.build(t)
}

// pathShape returns the template that all paths of the call match. A segment with an expression is a variable.
func (t FormCall) pathShape() urlpath.Template {
	segments := strings.Split(strings.Join(t.path.literals, "{}"), "/")
	for i, segment := range segments {
		if strings.Contains(segment, "{}") {
			segments[i] = fmt.Sprintf("{v%d}", i)
		}
	}
	shape, _ := urlpath.Parse(strings.Join(segments, "/")) // the zero template stands for any path
	return shape
}
