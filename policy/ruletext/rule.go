// Package ruletext describes rules in words, for the Rules page and the scope of a standing approval.
package ruletext

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// Rule is all of a rule in words. A setting that has its default is left out.
type Rule struct {
	Name   string
	Action approvals.Action
	// Effect is the action in a few words. Calls names the calls that it matches, apart from a condition.
	Effect, Calls string
	// Asks names the approvers of a rule that decides, or is "".
	Asks        string
	Conditional bool
	Facts       []Fact
}

// Fact is one setting of a rule. Code follows Text, and is an expression or a template as it is written.
type Fact struct{ Label, Text, Code string }

// Describe puts a rule into words.
func Describe(r policy.Rule) Rule {
	out := Rule{Name: r.Name, Action: r.Action, Effect: effects[r.Action], Calls: target(r.Match), Conditional: r.Match.When != ""}
	out.Calls += words(r.Match.Upstream != "", " on "+r.Match.Upstream) + words(r.Match.Callers != nil, " from "+either(r.Match.Callers))
	out.addCode("Only when", "", r.Match.When)
	if r.Continue {
		out.Effect = "adds " + cmp.Or(words(r.Stages != nil, "approvals"), "restrictions")
		out.add("Continues", "It never decides. The next rule that matches applies too.")
	}
	if b := r.Budget; b != nil {
		out.Effect += " within a budget"
		out.addCode("Budget", "For each caller, "+describe.BudgetLimit(approvals.Budget{Sum: b.Sum, Max: b.Max, Per: b.Per})+
			". A call beyond that goes on to the next rules."+words(b.Sum != "", " It adds up"), b.Sum)
	}
	out.add("Reason", r.Reason)
	for i, s := range r.Stages {
		out.add("Stage "+strconv.Itoa(i+1)+": "+s.Name, stage(s))
	}
	if r.Stages != nil && !r.Continue {
		out.Asks = asked(r.Stages)
	}
	if r.Stages != nil {
		out.addDeciding(r)
	}
	out.addShown(r)
	out.addSending(r)
	return out
}

// asked names the approvers of each stage.
func asked(stages []approvals.Stage) string {
	var each []string
	for _, s := range stages {
		var sets []string
		for _, set := range s.Need {
			sets = append(sets, words(set.Approvals > 1, strconv.Itoa(set.Approvals)+" of ")+either(set.From))
		}
		each = append(each, strings.Join(sets, " and "))
	}
	return strings.Join(each, ", then ")
}

// DescribeRun puts a run into words.
func DescribeRun(r policy.Run) Rule {
	out := Describe(r.Rule)
	out.Calls = "a command from " + either(r.Match.Callers)
	covers := Fact{Label: "Covers", Text: "No calls. The command has its own credentials, so Countersign cannot enforce the run."}
	if len(r.Covers) > 0 {
		covers.Text = "Up to " + plural.Count(r.MaxCalls, "call", "calls") + " under the rule " + either(r.Covers) + ", sent without further approval."
	}
	out.Facts = append([]Fact{covers, {Label: "Lasts", Text: "Up to " + duration.AllUnits(r.MaxDuration) + " from its start."}}, out.Facts...)
	return out
}

var effects = map[approvals.Action]string{approvals.ActionAllow: "allows", approvals.ActionDeny: "denies", approvals.ActionApprove: "needs approval"}

// Matches names the methods and paths, or the tools, that the rule of a ticket with a grant offer matches. It leaves out
// the rule's condition, which only auditors may read. It returns "" for other tickets.
func Matches(c *policy.Config, t approvals.Ticket) string {
	if t.Plan.Grants == nil {
		return ""
	}
	if t.Plan.PolicyDigest != c.Digest && !t.ScopeUnchanged(c.Today(t)) {
		return describe.FormerMatch
	}
	if i := slices.IndexFunc(c.Rules, func(r policy.Rule) bool { return r.Name == t.Plan.Rule }); i >= 0 {
		return target(c.Rules[i].Match)
	}
	return describe.FormerMatch
}

// target returns text such as "PUT or PATCH /customers/{id}" or "the tool create_issue".
func target(m policy.Match) string {
	text := cmp.Or(either(m.Methods), "any call") + words(m.Methods == nil && m.Path != "", " to") + words(m.Path != "", " "+m.Path)
	switch {
	case m.Tools != nil:
		text = words(text != "any call", text+" of ") + "the tool " + either(m.Tools)
	case m.Methods != nil && m.Path == "":
		text += " to any path"
	}
	if m.Reads != nil {
		text += map[bool]string{true: " that only reads", false: " that is not a read"}[*m.Reads]
	}
	return text + words(m.Operations != nil, " for "+either(m.Operations))
}

func (r *Rule) add(label, text string) { r.addCode(label, text, "") }

func (r *Rule) addCode(label, text, code string) {
	if text != "" || code != "" {
		r.Facts = append(r.Facts, Fact{label, strings.TrimSpace(text), code})
	}
}

var confirmations = map[approvals.Confirm]string{
	approvals.ConfirmNone:  "One click approves, without a dialog.",
	approvals.ConfirmModal: "Approvers must open the full call.",
	approvals.ConfirmCode:  "Approvers must open the full call and type its fingerprint.",
}

// addDeciding adds the settings that say how people decide.
func (r *Rule) addDeciding(p policy.Rule) {
	expiresIn, executeWithin := p.OwnTimes()
	switch {
	case expiresIn > 0 && executeWithin > 0:
		r.add("Time", "Open for "+duration.AllUnits(expiresIn)+", then must be sent within "+duration.AllUnits(executeWithin)+".")
	case expiresIn > 0:
		r.add("Time", "Open for "+duration.AllUnits(expiresIn)+".")
	case executeWithin > 0:
		r.add("Time", "Must be sent within "+duration.AllUnits(executeWithin)+" of its approval.")
	}
	if within := p.RepeatWithin(); within != executeWithin && p.LateApproval != policy.LateSend {
		r.add("Repeat", "A proxied call can wait "+duration.AllUnits(within)+" for its request to be repeated.")
	}
	r.add("Confirmation", confirmations[p.Confirm])
	r.add("Votes", words(p.Distinct == approvals.DistinctStage, "One person may approve several stages."))
	if g := p.BreakGlass; g != nil {
		r.add("Break glass", "Allowed for "+either(g.From)+words(g.OwnCalls, ", also on their own calls")+words(g.Assurance != approvals.AssuranceNone, ", with a passkey")+
			words(g.Announce != "", ", and announced in "+g.Announce)+".")
	}
	if g := p.Grants; g != nil {
		r.add("Standing approvals", "Approvers may also approve up to "+plural.Count(g.MaxCalls, "similar call", "similar calls")+
			" for "+duration.AllUnits(g.MaxDuration)+"."+words(g.Same != nil, " The same: "+strings.Join(g.Same, ", ")+".")+
			words(g.AtMost != nil, " No higher: "+strings.Join(g.AtMost, ", ")+".")+
			" May differ: "+words(g.MayDiffer != nil, strings.Join(g.MayDiffer, ", ")+" and ")+"any other value.")
	}
	r.add("Batch", words(p.Batch, "The waiting calls of a caller are decided from one list."))
}

// addShown adds the settings that say what people see of a call.
func (r *Rule) addShown(p policy.Rule) {
	if s := p.Summary; s != nil {
		r.addCode("Title", "", s.Title)
		for _, f := range s.Fields {
			r.addCode("Field", f.Label+":", f.Value)
		}
	}
	if v := p.Preview; v != nil {
		r.addCode("Preview", words(v.FullViewOnly, "Only in the full view. ")+words(v.NoIfMatch, "The call is sent even if the object changes. ")+"Reads", "GET "+v.Path)
	}
	r.addCode("Hidden from people", "", strings.Join(p.Redact, ", "))
}

// addSending adds the settings that say how a call is sent and recorded.
func (r *Rule) addSending(p policy.Rule) {
	r.add("Stale approvals", words(p.OnStale == approvals.StaleEnd, "The ticket ends instead of asking again."))
	r.add("Late approval", map[string]string{
		"send": "The call is sent even if the caller has stopped waiting.", "on_repeat": "The call is sent only while a request waits for it.",
	}[p.LateApproval])
	if j := p.Justification; j != nil {
		r.add("Justification", "Required."+words(j.Pattern != "", " It must contain a match for "+j.Pattern+".")+words(j.Link != "", " The card links to "+j.Link+"."))
	}
	r.add("Idempotency key", words(p.KeyRequired, "Required."))
	if u := p.Unique; u != nil {
		fate := " is refused"
		if u.Copies != "" {
			fate = " needs a person's approval"
		}
		r.addCode("Unique", "A second "+u.Kind+fate+" while the first waits or is in doubt, and for "+duration.AllUnits(u.For)+
			" after it took effect. Calls are compared by", strings.Join(u.By, ", "))
	}
	var statuses []string
	for _, s := range p.Success {
		statuses = append(statuses, strconv.Itoa(s.From)+words(s.To != s.From, " to "+strconv.Itoa(s.To)))
	}
	r.add("Success", words(statuses != nil, "Status "+either(statuses)+"."))
	r.add("Success when", p.SuccessWhen)
	for _, name := range slices.Sorted(maps.Keys(p.Report)) {
		r.Facts = append(r.Facts, Fact{Label: "Report", Text: name + ":", Code: p.Report[name]})
	}
	r.add("Sensitive", words(p.Sensitive, "Callbacks leave out the result, and messages the body and the preview. Each read of them is recorded."))
	r.add("Announce", words(p.Announce != "", "Its calls are announced in "+p.Announce+"."))
	r.add("Record", words(p.Record == policy.RecordAccess, "Calls through the proxy get an access record instead of a ticket."))
}

var comments = map[approvals.CommentRule]string{
	approvals.CommentNever: " No comment is needed.", approvals.CommentApprove: " Approving needs a comment.", approvals.CommentBoth: " Either decision needs a comment.",
}

func stage(s approvals.Stage) string {
	text := need(s.Need) + words(s.Assurance != approvals.AssuranceNone, ", each signed with a passkey") + "." +
		words(s.Denials > 1, fmt.Sprintf(" It takes %d denials to deny.", s.Denials)) + comments[s.Comment] +
		words(s.Channel != "", " Posted in "+s.Channel+".") + words(s.Fallback != "", " Falls back to "+s.Fallback+".") +
		words(s.Direct, " Sent by direct message.") + words(s.Email, " Sent by e-mail.")
	if s.RemindEvery > 0 {
		text += " Reminds every " + duration.AllUnits(s.RemindEvery) + words(s.RemindBackoff > 1, fmt.Sprintf(", %d times as long each time", s.RemindBackoff)) +
			words(s.RemindMax > 0, ", up to "+duration.AllUnits(s.RemindMax)) + "."
	}
	for _, t := range s.Escalate {
		text += " After " + duration.AllUnits(t.After) + words(t.OffHours, ", also outside working hours") + ": " + either(t.To) + need(t.Need) +
			cmp.Or(words(t.Mode == approvals.ModeReplace, " instead."), " as well.")
	}
	return text
}

func need(sets []approvals.ApproverSet) string {
	var out []string
	for _, set := range sets {
		out = append(out, plural.Count(set.Approvals, "approval", "approvals")+" from "+either(set.From))
	}
	return strings.Join(out, " and ")
}

func either(names []string) string { return strings.Join(names, " or ") }

// words returns text if it applies, and otherwise "".
func words(applies bool, text string) string {
	if !applies {
		return ""
	}
	return text
}
