package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/trial"
	"countersign/policy/urlpath"
)

// Explanation shows how a configuration arrives at the plan for a call, and who could approve it.
type Explanation struct {
	// Steps are the rules in order, up to the last one that decides. It is empty if the call is denied before any rule is
	// evaluated.
	Steps []Step `json:"steps"`
	// Plan is the result of [Config.Plan], or one of [Config.BudgetPlans].
	Plan approvals.Plan `json:"plan"`
	// Operation is the preset's name for the call, or "". Reads is set if the call is known to change nothing.
	Operation string `json:"operation,omitempty"`
	Reads     bool   `json:"reads,omitempty"`
	// Record is "access" if the call gets an access record instead of a ticket through the proxy. Otherwise it is "".
	Record string `json:"record,omitempty"`
	// Summary is the result of [Config.Summarize].
	Summary *approvals.Summary `json:"summary,omitempty"`
	// Preview is the result of [Config.ReadPreview], for a command that was given the object. Explain leaves it nil.
	Preview *approvals.Preview `json:"preview,omitempty"`
	// Stages explain the stages of the plan.
	Stages []StageExplanation `json:"stages"`
	// Problem says why no ticket could be opened with this plan, for example too few approvers. Otherwise it is "".
	Problem string `json:"problem,omitempty"`
	// NoGrant says why a rule with grants offers none for this call. Otherwise it is "".
	NoGrant string `json:"no_grant,omitempty"`
	// Runs names the runs of the caller in which the call would need no further approval.
	Runs []string `json:"runs,omitempty"`
	// Unknown lists the plan's groups whose members have not been fetched from Slack. They count as empty here.
	Unknown []string `json:"unknown,omitempty"`
}

// Step is the result of evaluating one rule.
type Step struct {
	Rule string `json:"rule"`
	// Matched is set if the rule applies to the call, exactly or in another reading. It is not set if the rule's
	// condition fails and the call is denied for that.
	Matched bool `json:"matched"`
	// Why says why the rule does or does not match. It never quotes the condition.
	Why string `json:"why"`
	// Condition is the condition that is false, the part that cannot be evaluated, or the state of the rule's budget.
	// Otherwise it is "". Show it only to people who may read the policy.
	Condition string `json:"condition,omitempty"`
}

// Prefixes of Step.Why for a condition.
const (
	isFalse = "the condition is false"
	isError = "condition error: "
)

// String says why the rule does, or does not, match, and quotes its condition.
func (s Step) String() string {
	reason, unclear := strings.CutPrefix(s.Why, isError)
	switch {
	case s.Condition == "":
		return s.Why
	case unclear:
		return isError + s.Condition + ": " + reason
	}
	return s.Why + ": " + s.Condition
}

// StageExplanation says what a stage requires and who can approve it.
type StageExplanation struct {
	Name string `json:"name"`
	// Sets are the approver sets when the stage opens. All must be satisfied.
	Sets []approvals.ApproverSet `json:"sets"`
	// People lists everyone the stage asks when it opens, and why some cannot approve. It assumes no earlier decisions.
	People []approvals.Eligibility `json:"people"`
	// Tiers are the escalations to come.
	Tiers []approvals.Tier `json:"tiers,omitempty"`
	// Problem says why the stage could never be completed, even alone. Otherwise it is "".
	Problem string `json:"problem,omitempty"`
}

// maxSteps bounds the steps of an explanation.
const maxSteps = 1000

// Explain returns the plan for a call, the rules evaluated on the way, and who could approve the call now.
// Budgets count as unused; see [Config.WithBudgetsUsed].
func (c *Config) Explain(caller Caller, onBehalfOf string, call approvals.Call, now time.Time) Explanation {
	return c.explain(caller, onBehalfOf, call, now, time.Time{}, false)
}

func (c *Config) explain(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time, ofForm bool) Explanation {
	if notBefore.After(now) {
		c = c.alsoAt(notBefore)
	}
	q := c.input(caller, onBehalfOf, call, now)
	q.OfForm = ofForm || c.onlyServesForms(caller)
	q.CacheResults()
	plan, budgeted := c.explainBudgets(caller, q, notBefore)
	plan = denyUnapprovable(plan, call)
	if c.onlyServesForms(caller) {
		plan.Grants = nil
	}
	out := Explanation{Steps: []Step{}, Plan: plan, Stages: []StageExplanation{}, Operation: q.Operation.Name, Reads: q.Operation.Reads}
	u, known := c.Upstream(call.Upstream)
	path, plain := u.splitPath(call.Path)
	if known && plain && c.MayUse(caller, call.Upstream) && slices.Contains(u.Methods, call.Method) && u.wrongProtocol(call) == "" && q.Operation.Refusal == "" {
		m := c.matchRules(q, u, path)
		out.Steps = c.walk(q, m)
		c.describeBudgets(out.Steps, caller, budgeted, plan.Rule)
		if plan.Action == approvals.ActionApprove && plan.Grants == nil {
			_, err := c.grantOffer(plan, m, q)
			out.NoGrant = trial.Message(err)
		}
	}
	s := approvals.Submission{Caller: caller.Name, OnBehalfOf: onBehalfOf, Call: call}
	out.Summary = c.explainSummary(out.Plan, caller, s, now)
	if c.RecordsAccess(out.Plan, call) {
		out.Record = RecordAccess
	}
	out.Unknown, out.Runs = c.unknownGroups(out.Plan, onBehalfOf), c.RunsCovering(caller.Name, out.Plan)
	if out.Plan.Action != approvals.ActionDeny {
		c.explainStages(&out, s, now)
	}
	return out
}

// walk returns a step for each rule, up to the last one that the plan depends on.
func (c *Config) walk(q *cel.Input, m ruleMatch) []Step {
	out, path, last := []Step{}, m.exact.path, m.exact.rule
	if denial, denied := c.denial(m); denied {
		path, last = denial.path, denial.rule
		if denial.unreadable {
			return out // no rule decides; the plan's reason says why
		}
	} else if asking := c.asking(m); len(asking) > 0 {
		last = slices.MaxFunc(asking, func(a, b match) int { return a.rule - b.rule }).rule
	}
	if last >= 0 && last < m.exact.rule && c.Rules[last].Continue {
		last = m.exact.rule
	}
	before := last
	if last < 0 {
		before = len(c.Rules)
	}
	for i := range min(before, maxSteps-1) {
		out = append(out, c.step(i, q, m, path))
	}
	if last < 0 {
		return out
	}
	step := c.step(last, q, m, path)
	if skipped := last - len(out); skipped > 0 {
		step.Why += fmt.Sprintf(" (%d rules before it are not listed)", skipped)
	}
	return append(out, step)
}

// step says why rule i applies to a call, or why it does not match a path.
func (c *Config) step(i int, q *cel.Input, m ruleMatch, path []string) Step {
	out := Step{Rule: c.Rules[i].Name}
	all := m.all()
	at := slices.IndexFunc(all, func(x match) bool { return x.rule == i && x.err != nil })
	if at >= 0 {
		part, words := c.rules.when[i].SplitError(all[at].err)
		out.Why, out.Condition = isError+words+", so the call is denied", part
		return out
	}
	at = slices.IndexFunc(m.added, func(x addedMatch) bool { return x.rule == i })
	switch {
	case i == m.exact.rule && slices.ContainsFunc(m.added, func(x addedMatch) bool { return x.why == whyContinues }):
		out.Matched, out.Why = true, "it is the first rule without continue that matches"
	case i == m.exact.rule && slices.ContainsFunc(m.added, func(x addedMatch) bool { return x.rule != i }):
		out.Matched, out.Why = true, "it is the first rule that matches the call as it is written"
	case i == m.exact.rule:
		out.Matched, out.Why = true, "it is the first rule that matches"
	case at >= 0:
		out.Matched, out.Why = true, m.added[at].why
	case slices.ContainsFunc(m.success, func(x match) bool { return x.rule == i }):
		out.Why = whySuccessAdds
	default:
		out.Why, out.Condition = c.whyNot(i, q, path)
	}
	return out
}

// whyNot returns why an earlier rule does not match, and the relevant part of its condition.
func (c *Config) whyNot(i int, q *cel.Input, path []string) (why, condition string) {
	m, template := c.Rules[i].Match, &c.rules.paths[i]
	switch {
	case m.Upstream != "" && m.Upstream != q.Call.Upstream:
		return fmt.Sprintf("the upstream is %s, the rule requires %s", q.Call.Upstream, m.Upstream), ""
	case len(m.Methods) > 0 && !slices.Contains(m.Methods, q.Call.Method):
		return fmt.Sprintf("the method is %s, the rule requires %s", q.Call.Method, phrase.List(m.Methods, "or")), ""
	case len(m.Callers) > 0 && !slices.Contains(m.Callers, q.Caller):
		return "the caller is not among " + phrase.List(m.Callers, "and"), ""
	case !matchesTool(m.Tools, q.Tool):
		return "the rule requires the tool " + phrase.List(m.Tools, "or"), ""
	case !m.matchesOperation(&q.Operation, false):
		return m.whyNotOperation(&q.Operation), ""
	case !template.Matches(path):
		shorter, slashed := urlpath.TrimSlash(path)
		if slashed && c.Rules[i].Action == approvals.ActionAllow && template.Matches(shorter) {
			return fmt.Sprintf("the path does not match %s: an allow rule does not match a trailing slash", m.Path), ""
		}
		return "the path does not match " + m.Path, ""
	}
	return c.whyFalse(i, q, template, path)
}

// whyFalse returns the result of a condition that did not match, and its relevant part.
func (c *Config) whyFalse(i int, q *cel.Input, template *urlpath.Template, path []string) (why, condition string) {
	when := c.rules.when[i]
	if when == nil {
		return c.whyNoMatch(i, q, path)
	}
	yes, err := when.Eval(q, i, template, path)
	switch {
	case err != nil:
		part, words := when.SplitError(err)
		return isError + words, part
	case yes:
		return c.whyNoMatch(i, q, path)
	}
	return isFalse, phrase.OneLine(when.Text)
}

// explainStages works out who could approve each stage, using a ticket that is never stored.
func (c *Config) explainStages(out *Explanation, s approvals.Submission, now time.Time) {
	dir := c.Directory().At(now)
	ticket := approvals.Ticket{
		Caller: s.Caller, OnBehalfOf: s.OnBehalfOf, Call: s.Call, Plan: out.Plan, State: approvals.Pending,
	}
	accepted, err := approvals.Accept(s, out.Plan, dir)
	if err == nil {
		ticket = accepted.Open(now).Ticket
	}
	out.Problem = trial.Message(err)
	if out.Plan.Action != approvals.ActionApprove {
		return
	}
	for i := range out.Plan.Stages {
		ticket.Stage = i
		e := explainStage(ticket, dir)
		alone := out.Plan
		alone.Stages = alone.Stages[i : i+1]
		_, err := approvals.Accept(s, alone, dir)
		e.Problem = trial.Message(err)
		out.Stages = append(out.Stages, e)
	}
}

// explainStage explains the current stage of a ticket.
func explainStage(t approvals.Ticket, dir approvals.Directory) StageExplanation {
	stage, fired := t.Plan.Stages[t.Stage], 0
	if t.Stage < len(t.Tiers) {
		fired = t.Tiers[t.Stage]
	}
	out := StageExplanation{Name: stage.Name, Sets: []approvals.ApproverSet{}, People: []approvals.Eligibility{}}
	for _, set := range t.RecordedTally(t.Stage).Sets {
		out.Sets = append(out.Sets, approvals.ApproverSet{From: set.From, Approvals: set.Approvals})
	}
	out.People = append(out.People, t.Eligible(dir)...)
	out.Tiers = stage.Escalate[min(fired, len(stage.Escalate)):]
	return out
}
