package policy_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

// exactCall is one reading of a call: an operation of S3, which is "" if it is unknown, and a path.
type exactCall struct{ operation, path string }

// variedCall is a request with its exact reading, and the other readings that a server may have.
type variedCall struct {
	request string
	exact   exactCall
	others  []exactCall
}

// variedCalls returns the calls on one object, as they are usually written and in each variation.
func variedCalls(bucket, key string) []variedCall {
	path := "/" + bucket + "/" + key
	put, remove := exactCall{"s3:PutObject", path}, exactCall{"s3:DeleteObject", path}
	out := []variedCall{
		{"POST " + path + "?uploadId=1", exactCall{"s3:CompleteMultipartUpload", path}, []exactCall{put}},
		{"PUT " + path + "?renameObject", exactCall{"s3:RenameObject", path}, []exactCall{put, remove}},
		{"POST /" + bucket + "?delete", exactCall{"s3:DeleteObjects", "/" + bucket}, []exactCall{{remove.operation, "/" + bucket}}},
	}
	for _, plain := range []exactCall{put, remove} {
		method := map[exactCall]string{put: "PUT ", remove: "DELETE "}[plain]
		out = append(out, variedCall{method + path, plain, nil}, variedCall{method + path + "?x=1", exactCall{"", path}, []exactCall{put, remove}})
		for _, spelled := range []string{strings.ToUpper(path), "/" + bucket + "/" + strings.ToUpper(key), path + "/", path + ".json"} {
			out = append(out, variedCall{method + spelled, exactCall{plain.operation, spelled}, []exactCall{plain}})
		}
	}
	return out
}

const bucketIsA = `vars.bucket == "a"`

// exactRule is the oracle. It returns the first rule that matches a reading exactly. A rule with a budget matches only
// if it is the named one. The last rule of a generated configuration matches every call.
func exactRule(rules []policy.Rule, call exactCall, budget string) int {
	return slices.IndexFunc(rules, func(r policy.Rule) bool {
		return !r.Continue && (r.Budget == nil || r.Name == budget) && matchesReading(r, call)
	})
}

func matchesReading(r policy.Rule, call exactCall) bool {
	sameSegment := func(want, got string) bool { return want == got || (strings.HasPrefix(want, "{") && got != "") }
	return (r.Match.Operations == nil || slices.Contains(r.Match.Operations, call.operation)) &&
		(r.Match.Path == "" || slices.EqualFunc(strings.Split(r.Match.Path, "/"), strings.Split(call.path, "/"), sameSegment)) &&
		(r.Match.When == "" || strings.HasPrefix(call.path, "/a/"))
}

// bindingRules returns the exact rule of a call, and the earlier rules that ask about or deny another reading. It
// also returns the earlier rules with continue that match any reading.
func bindingRules(rules []policy.Rule, call variedCall, budget string) []policy.Rule {
	exact := exactRule(rules, call.exact, budget)
	out := []policy.Rule{rules[exact]}
	for _, other := range call.others {
		if i := exactRule(rules, other, budget); i < exact && rules[i].Action != approvals.ActionAllow {
			out = append(out, rules[i])
		}
	}
	for _, r := range rules[:exact] {
		if r.Continue && slices.ContainsFunc(append([]exactCall{call.exact}, call.others...), func(x exactCall) bool { return matchesReading(r, x) }) {
			out = append(out, r)
		}
	}
	return out
}

var generatedApprovers = []string{"bo", "chen", "dee", "eva"}

// generateConfig returns random rules for S3, and a run that covers some of them.
func generateConfig(random *rand.Rand) string {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	need := func() string {
		return pick("{from: [bo], approvals: 1}", "{from: [team], approvals: 1}", "{from: [team], approvals: 2}", "{from: [leads], approvals: 1}", "{from: [all], approvals: 2}")
	}
	var rules, covers []string
	for i, last := 0, 1+random.IntN(4); i <= last; i++ {
		name, match := fmt.Sprint("r", i), ""
		if i < last {
			match = pick("", "operation: s3:PutObject, ", "operation: s3:DeleteObject, ", "operation: [s3:PutObject, s3:CompleteMultipartUpload], ") +
				pick("", "path: /a/x", "path: /a/x", `path: "/a/{key}"`, `path: "/{bucket}/x"`, `path: "/{bucket}/{key}", when: '`+bucketIsA+"'")
		}
		settings := pick("", "", "redact: [query."+name+"], ")
		continues := i < last && random.IntN(4) == 0
		if continues {
			settings += "continue: true, "
		} else {
			settings += pick("", "", "summary: {title: "+name+"}, ")
		}
		switch kind := random.IntN(10); {
		case continues && kind <= 3:
			settings += "sensitive: true"
		case kind == 0:
			settings += "action: deny"
		case kind == 1 && i < last:
			settings += pick("", "sensitive: true, ") + "action: allow, budget: {calls: 5, per: 1h}"
		case kind <= 3:
			settings += pick("", "sensitive: true, ") + "action: allow"
		default:
			settings += pick("", "", "sensitive: true, ") + pick("", "", "assurance: passkey, ") + pick("", "confirm: code, ", "confirm: none, ") +
				pick("", "break_glass: {from: [leads]}, ", "break_glass: {from: [team]}, ") + pick("", "", "expires_in: 2h, ") +
				pick("", "grants: {max_duration: 1h, max_calls: 5, may_differ: [method, operation]}, ") +
				"stages: [{name: one, need: [" + need() + "]}" + pick("", "", ", {name: two, need: [{from: [eva], approvals: 1}]}") + "]"
			if random.IntN(2) == 0 {
				covers = append(covers, name)
			}
		}
		rules = append(rules, fmt.Sprintf("  - {name: %s, match: {%s}, %s}\n", name, strings.TrimSuffix(match, ", "), settings))
	}
	text := sections(map[string]string{
		"people": "people: [{name: ana, slack: U0ANA}, {name: bo, slack: U0BO}, {name: chen, slack: U0CHEN}, {name: dee, slack: U0DEE}, {name: eva, slack: U0EVA}]\n",
		"groups": "groups: [{name: team, members: [bo, chen, dee]}, {name: leads, members: [dee, eva]}, {name: all, members: [bo, chen, dee, eva]}]\n",
		"rules":  "rules:\n" + strings.Join(rules, ""), "upstreams": apiUpstream("aws/s3", "https://s3.internal"),
	})
	if covers == nil {
		return text
	}
	everyone := "{from: [" + strings.Join(generatedApprovers, "], approvals: 1}, {from: [") + "], approvals: 1}"
	return text + "runs: [{name: sync, callers: [bot], assurance: passkey, confirm: code, covers: [" + strings.Join(covers, ", ") +
		"], stages: [{name: one, need: [" + everyone + "]}]}]\n"
}

// No variation of a call needs less than its exact rule, or than an earlier rule that matches another reading of it.
// Rules with continue only add: the call also needs all that it needs without them.
func TestE2EDoubtOnlyAdds(t *testing.T) {
	t.Parallel()
	loaded, doubtful := 0, 0
	for seed := range uint64(150) {
		text := generateConfig(rand.New(rand.NewPCG(seed, 1))) //nolint:gosec // a seeded test
		c, err := policy.Parse("config.yaml", []byte(text), getenv)
		if err != nil {
			require.ErrorContains(t, err, "can never match")
			continue
		}
		loaded++
		before := withoutContinue(t, c, text)
		for _, call := range slices.Concat(variedCalls("a", "x"), variedCalls("b", "x"), variedCalls("a", "y")) {
			require.Empty(t, violation(c, call), "seed %d: %s\n%s", seed, call.request, text)
			require.Empty(t, relaxation(before, c, call), "seed %d: %s\n%s", seed, call.request, text)
			if len(bindingRules(c.Rules, call, "")) > 1 {
				doubtful++
			}
		}
	}
	require.Greater(t, loaded, 60)
	require.Greater(t, doubtful, 300)
}

// withoutContinue loads a configuration again, without its rules that have continue and without its run.
func withoutContinue(t *testing.T, c *policy.Config, text string) *policy.Config {
	t.Helper()
	if !strings.Contains(text, "continue") {
		return c
	}
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.Contains(line, "continue") || strings.HasPrefix(line, "runs:") })
	out, err := policy.Parse("config.yaml", []byte(strings.Join(lines, "\n")), getenv)
	require.NoError(t, err)
	return out
}

// relaxation says what a call needed before the rules with continue were added and no longer needs, or returns "".
func relaxation(before, after *policy.Config, varied variedCall) string {
	if before == after {
		return ""
	}
	bot, _ := after.Caller("bot")
	call := wire(varied.request)
	unused := func(approvals.Budget) string { return "0" }
	planOf := func(c *policy.Config) approvals.Plan {
		plan := c.WithRedactions(c.Plan(bot, "", call, noon), bot, call)
		return approvals.ChooseBudget(c.BudgetPlans(bot, "", call, noon, time.Time{}), plan, unused)
	}
	was, is := planOf(before), planOf(after)
	for _, r := range before.Rules {
		if r.Name != was.Rule && !slices.Contains(was.Rules, r.Name) {
			continue
		}
		if less := needsLessThan(after, is, r); less != "" {
			return "rule " + r.Name + ": " + less
		}
	}
	return ""
}

// violation says how the plan of a call contradicts the oracle, or returns "".
func violation(c *policy.Config, varied variedCall) string {
	bot, _ := c.Caller("bot")
	call := wire(varied.request)
	plan, rules := c.Plan(bot, "", call, noon), bindingRules(c.Rules, varied, "")
	for _, r := range rules {
		if less := needsLessThan(c, plan, r); less != "" {
			return "rule " + r.Name + ": " + less
		}
	}
	for _, budgeted := range c.BudgetPlans(bot, "", call, noon, time.Time{}) {
		if within := bindingRules(c.Rules, varied, budgeted.Rule); slices.ContainsFunc(within[1:], restricts) || within[0].Name != budgeted.Rule {
			return "the budget of rule " + budgeted.Rule + " spares another rule"
		}
	}
	summary := c.Summarize(plan, approvals.Submission{Caller: "bot", Call: call}, noon)
	titledByOther := func(r policy.Rule) bool { return r.Name == summary.Title && r.Name != rules[0].Name }
	if summary != nil && slices.ContainsFunc(c.Rules, titledByOther) {
		return "the title is that of rule " + summary.Title
	}
	afterBudget := slices.ContainsFunc(c.Rules, func(r policy.Rule) bool { return r.Budget != nil && slices.Contains(plan.Rules, r.Name) })
	if varied.others == nil && len(rules) == 1 && !afterBudget && !isPlanOf(plan, rules[0]) {
		return "a call with one reading does not get the plan of rule " + rules[0].Name
	}
	return ""
}

// restricts reports whether a rule asks or denies.
func restricts(r policy.Rule) bool {
	return r.Action == approvals.ActionApprove || r.Action == approvals.ActionDeny
}

// needsLessThan says which of a rule's restrictions a plan lacks, or returns "".
func needsLessThan(c *policy.Config, plan approvals.Plan, r policy.Rule) string {
	unsigned := func(s approvals.Stage) bool { return s.Assurance == approvals.AssuranceNone }
	inRun := c.InRun(plan, "bot", approvals.RunRef{Name: "sync"}).InRun != nil
	switch {
	case slices.ContainsFunc(r.Redact, func(part string) bool { return !slices.Contains(plan.Redact, part) }):
		return "a redaction is missing"
	case plan.Action == approvals.ActionDeny:
		return ""
	case r.Action == approvals.ActionDeny:
		return "the call is not denied"
	case r.Sensitive && !plan.Sensitive:
		return "the result is not sensitive"
	case !restricts(r):
		return ""
	case plan.Action == approvals.ActionAllow:
		return "the call is allowed"
	case inRun && !slices.Contains(c.Runs[0].Covers, r.Name):
		return "a run that does not cover the rule covers the call"
	case plan.Grants != nil && plan.Rule != r.Name:
		return "a grant of another rule covers the call"
	case !unsigned(r.Stages[0]) && slices.ContainsFunc(plan.Stages, unsigned):
		return "a stage needs no passkey"
	case plan.Confirm.Stricter(r.Confirm) != plan.Confirm:
		return "the confirmation is lighter"
	case plan.ExpiresIn > r.ExpiresIn:
		return "the ticket expires later"
	}
	for person := range bypassers(c, plan.BreakGlass) {
		if !bypassers(c, r.BreakGlass)[person] {
			return person + " can break the glass"
		}
	}
	return tooFewApprovers(c, plan, r)
}

func bypassers(c *policy.Config, glass *approvals.BreakGlass) map[string]bool {
	if glass == nil {
		return nil
	}
	return c.Directory().Members(glass.From)
}

// tooFewApprovers tries every set of approvers, and describes one that can complete the plan but not the rule.
func tooFewApprovers(c *policy.Config, plan approvals.Plan, r policy.Rule) string {
	sameNeed := func(a, b approvals.Stage) bool { return &a.Need[0] == &b.Need[0] }
	if plan.Distinct == r.Distinct && slices.EqualFunc(plan.Stages, r.Stages, sameNeed) {
		return ""
	}
	alone := approvals.Plan{Action: approvals.ActionApprove, Stages: r.Stages, Distinct: r.Distinct}
	for absent := range 1 << len(generatedApprovers) {
		var without []string
		for i, person := range generatedApprovers {
			if absent>>i&1 == 1 {
				without = append(without, person)
			}
		}
		plan.Excluded, alone.Excluded = without, without
		if alone.Check(c.Directory()) != nil && plan.Check(c.Directory()) == nil {
			return fmt.Sprintf("the call can be approved without %v", without)
		}
	}
	return ""
}

// isPlanOf reports whether a plan has exactly the settings of a rule.
func isPlanOf(p approvals.Plan, r policy.Rule) bool {
	got := []any{p.Rule, p.Action, p.Reason, p.Stages, p.Distinct, p.Redact, p.Sensitive, p.Confirm, p.BreakGlass, p.ExpiresIn, p.Grants != nil}
	want := []any{r.Name, r.Action, r.Reason, r.Stages, r.Distinct, r.Redact, r.Sensitive, r.Confirm, r.BreakGlass, r.ExpiresIn, r.Grants != nil}
	return fmt.Sprint(got) == fmt.Sprint(want)
}
