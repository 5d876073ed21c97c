package policy

import (
	"fmt"
	"maps"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/config"
	"countersign/policy/fixtures"
	"countersign/policy/yamlfile"
)

// FixtureTime is the submission time of a case that names none: a Monday at noon UTC. It is fixed so that results do
// not depend on the day, and late enough that absences have ended.
var FixtureTime = time.Date(2030, time.January, 7, 12, 0, 0, 0, time.UTC)

// Fixture is a file of test cases for a policy.
type Fixture struct {
	// Name is the file's path as it was given.
	Name  string
	Cases []fixtures.Case
	// UserGroups maps Slack user group IDs to the names of their members, for all cases.
	UserGroups map[string][]string

	text string // as read, for Update
}

// LoadFixture reads a fixture file. The error is [Problems] if the content is invalid, and wraps the cause if the file
// cannot be read.
func LoadFixture(path string) (Fixture, error) {
	content, err := yamlfile.ReadFile(path)
	if err != nil {
		return Fixture{}, fmt.Errorf("fixture: %w", err)
	}
	return ParseFixture(path, content)
}

// ParseFixture reads a fixture from memory. name is the file name used in problems. It decodes as strictly as [Load]
// and reports all problems at once.
func ParseFixture(name string, src []byte) (Fixture, error) {
	cases, groups, err := fixtures.Parse(name, src, fixtures.Schema{
		DefaultTime: FixtureTime, Methods: Methods(), UserGroupID: schedulePattern, Tiers: decodeTiers, Sets: decodeSets,
		MaxExpires: maxExpires, MaxExecute: maxExecute, MaxApprovals: maxApprovals,
	})
	if err != nil {
		return Fixture{}, err
	}
	return Fixture{Name: name, Cases: cases, UserGroups: groups, text: string(src)}, nil
}

// decodeTiers decodes the escalations that a case expects, as a rule writes them.
func decodeTiers(r *yamlfile.Decoder, n ast.Node) []approvals.Tier {
	return decodeStagePart(r, func(d *decoder, s *stageDraft) { d.List("escalate", d.tier(s))(n) }).Escalate
}

// decodeSets decodes the approver sets that a case expects, as a rule writes them.
func decodeSets(r *yamlfile.Decoder, n ast.Node) []approvals.ApproverSet {
	return decodeStagePart(r, func(d *decoder, s *stageDraft) { d.List("need", d.approverSet(&s.need))(n) }).Need
}

// decodeStagePart runs a decoder of the configuration inside a fixture. Problems are added to r.
func decodeStagePart(r *yamlfile.Decoder, decode func(*decoder, *stageDraft)) approvals.Stage {
	d := decoder{Decoder: config.Decoder{Decoder: *r}}
	var s stageDraft
	decode(&d, &s)
	*r = d.Decoder.Decoder
	return s.stage()
}

// CaseResult is the result of running one case.
type CaseResult struct {
	File string `json:"file"`
	Line int    `json:"line"`
	Name string `json:"name"`
	OK   bool   `json:"ok"`
	// Rule and Action are the policy's decision. Rule is "" if none matched.
	Rule   string           `json:"rule"`
	Action approvals.Action `json:"action"`
	// Differences are the expectations that were not met.
	Differences []fixtures.Difference `json:"differences,omitempty"`
	// Walk lists the rules that were evaluated. It is set only if the case failed.
	Walk []Step `json:"walk,omitempty"`

	// rules names all rules of a call that has several.
	rules []string
}

// Run runs every case against a configuration.
func (f Fixture) Run(c *Config) []CaseResult {
	out := make([]CaseResult, 0, len(f.Cases))
	for _, one := range f.Cases {
		out = append(out, f.run(c, one))
	}
	return out
}

func (f Fixture) run(c *Config, one fixtures.Case) CaseResult {
	groups := maps.Clone(f.UserGroups)
	if groups == nil {
		groups = make(map[string][]string)
	}
	maps.Copy(groups, one.UserGroups)
	one.UserGroups = groups
	c = c.withGroupMembers(groups)
	withUse, err := c.WithBudgetsUsed(one.BudgetUsed)
	if err != nil {
		wrong := fixtures.Difference{Field: "budget_used", Line: one.Line, Want: "an amount for each rule with a budget", Got: err.Error()}
		return CaseResult{File: f.Name, Line: one.Line, Name: one.Name, Differences: []fixtures.Difference{wrong}}
	}
	c = withUse
	o := c.outcomeOf(&one)
	out := CaseResult{File: f.Name, Line: one.Line, Name: one.Name, Rule: o.Plan.Rule, Action: o.Plan.Action, rules: o.Plan.Rules}
	out.Differences = o.Compare(one)
	if out.OK = len(out.Differences) == 0; !out.OK && o.CallerKnown && one.Caller != "" {
		caller, _ := c.Caller(one.Caller)
		out.Walk = c.ExplainSubmit(caller, o.OnBehalfOf, one.Call, one.At, time.Time{}).Steps
		if one.Form != "" && len(out.Walk) > 0 { // no budget covers a form's call, as for a scheduled one
			out.Walk = c.explain(caller, o.OnBehalfOf, one.Call, one.At, one.At.Add(time.Nanosecond), true).Steps
		}
	}
	return out
}

// Untested lists, in order, the rules that matched no case.
func (c *Config) Untested(results []CaseResult) []string {
	reached := make(map[string]bool)
	for _, r := range results {
		reached[r.Rule] = true
		for _, name := range r.rules {
			reached[name] = true
		}
	}
	out := []string{}
	for _, r := range c.Rules {
		if !reached[r.Name] {
			out = append(out, r.Name)
		}
	}
	return out
}

// Update returns the content of a fixture with each failed expectation replaced by what the
// configuration says, and the number replaced. Everything else stays as it is, including the
// encoding and the line ends. It skips a value that has an anchor or an alias, or whose end is
// uncertain, such as a text of several lines. If the result would not make the same calls, it
// replaces nothing.
func (f Fixture) Update(c *Config, results []CaseResult) (text []byte, replaced int) {
	var differences []fixtures.Difference
	for _, r := range results {
		differences = append(differences, r.Differences...)
	}
	original := []byte(f.text)
	text, made := fixtures.Rewrite(original, differences)
	if made == 0 {
		return original, 0
	}
	again, err := ParseFixture(f.Name, text)
	if err != nil || !fixtures.SameCalls(f.Cases, again.Cases) || failures(again.Run(c)) > failures(results) {
		return original, 0
	}
	return text, made
}

func failures(results []CaseResult) (n int) {
	for _, r := range results {
		if !r.OK {
			n++
		}
	}
	return n
}
