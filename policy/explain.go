package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/phrase"
	"countersign/policy/internal/trial"
	"countersign/policy/internal/urlpath"
)

// Explanation shows how a configuration arrives at the plan for a call, and who could approve it.
type Explanation struct {
	// Steps are the rules in order, up to the one that decides. It is empty if the call is denied before any rule is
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
	// Matched is set on the last step if its rule matches. It is not set if the rule's condition fails and the call is
	// denied for that.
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
	return c.explain(caller, onBehalfOf, call, now, time.Time{})
}

func (c *Config) explain(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time) Explanation {
	q := c.input(caller, onBehalfOf, call, now)
	q.CacheResults()
	plan, budgeted := c.explainBudgets(caller, q, notBefore)
	plan = denyUnapprovable(plan, call)
	out := Explanation{Steps: []Step{}, Plan: plan, Stages: []StageExplanation{}, Operation: q.Operation.Name, Reads: q.Operation.Reads}
	u, known := c.Upstream(call.Upstream)
	path, plain := u.splitPath(call.Path)
	if known && plain && c.MayUse(caller, call.Upstream) && slices.Contains(u.Methods, call.Method) && u.wrongProtocol(call) == "" && q.Operation.Refusal == "" {
		out.Steps = c.walk(q, c.matchRule(q, u, path), path)
		c.describeBudgets(out.Steps, budgeted)
	}
	s := approvals.Submission{Caller: caller.Name, OnBehalfOf: onBehalfOf, Call: call}
	out.Summary = c.Summarize(out.Plan, s, now)
	if c.RecordsAccess(out.Plan, call) {
		out.Record = RecordAccess
	}
	out.Unknown, out.Runs = c.unknownGroups(out.Plan), c.runsCovering(caller.Name, out.Plan)
	if out.Plan.Action == approvals.ActionApprove && out.Plan.Grants == nil {
		i := slices.IndexFunc(c.Rules, func(r Rule) bool { return r.Name == out.Plan.Rule })
		_, err := c.grantOffer(ruleMatch{rule: i, path: path}, q, path)
		out.NoGrant = trial.Message(err)
	}
	if out.Plan.Action != approvals.ActionDeny {
		c.explainStages(&out, s, now)
	}
	return out
}

// walk evaluates the rules like [Config.Plan] and records a step for each.
func (c *Config) walk(q *cel.Input, m ruleMatch, written []string) []Step {
	if m.ambiguous != "" && slices.Equal(m.path, written) {
		return []Step{} // no single rule decides; the plan's reason says why
	}
	decides, unclear, path := m.rule, m.err, m.path
	rules := c.Rules
	if decides >= 0 {
		rules = rules[:decides]
	}
	out := []Step{}
	for i := range rules {
		if len(out) == maxSteps-1 {
			break
		}
		why, condition := c.whyNot(i, q, path)
		out = append(out, Step{Rule: rules[i].Name, Why: why, Condition: condition})
	}
	if decides < 0 {
		return out
	}
	last := Step{Rule: c.Rules[decides].Name, Matched: true, Why: c.why(decides, q, path)}
	if !slices.Equal(path, written) {
		last.Why = "it matches " + shownPath(path) + ", which is how a server may read the path"
	}
	if unclear != nil {
		last.Matched = false
		part, words := c.rules.when[decides].SplitError(unclear)
		last.Why, last.Condition = isError+words+", so the call is denied", part
	}
	if skipped := decides - len(out); skipped > 0 {
		last.Why += fmt.Sprintf(" (%d rules before it are not listed)", skipped)
	}
	return append(out, last)
}

// why says why a rule matches.
func (c *Config) why(i int, q *cel.Input, path []string) string {
	template, when := &c.rules.paths[i], c.rules.when[i]
	holds := func(reading []string) bool {
		if !template.Matches(reading) || when == nil {
			return template.Matches(reading)
		}
		yes, _ := when.Eval(q, i, template, reading)
		return yes
	}
	shorter, _ := urlpath.TrimSlash(path)
	switch {
	case !c.Rules[i].Match.matchesOperation(&q.Operation, false):
		return c.Rules[i].Match.whyLoosely(&q.Operation)
	case holds(path):
		return "it is the first rule that matches"
	case holds(shorter):
		return "it matches without the trailing slash, which many servers ignore"
	case holds(append(slices.Clone(path), "")):
		return "it matches with a trailing slash, which many servers ignore"
	case template.DiffersInFormat(shorter):
		return "it matches except for a format suffix such as .json, which many servers ignore"
	}
	return "it matches except for upper and lower case, which some servers ignore"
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
	for _, set := range t.Tally(t.Stage, dir).Sets {
		out.Sets = append(out.Sets, approvals.ApproverSet{From: set.From, Approvals: set.Approvals})
	}
	out.People = append(out.People, t.Eligible(dir)...)
	out.Tiers = stage.Escalate[min(fired, len(stage.Escalate)):]
	return out
}
