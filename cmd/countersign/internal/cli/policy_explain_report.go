package cli

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// explanation formats the result of policy explain as text.
type explanation struct {
	term.Style

	config *policy.Config
	q      question
	e      policy.Explanation
}

func (x explanation) text() string {
	var b strings.Builder
	b.WriteString(x.title() + "\n" + x.operation() + x.notes() + "\n")
	if len(x.e.Steps) > 0 {
		b.WriteString(x.Bold("Rules") + "\n" + x.steps() + "\n")
	}
	if x.e.Problem != "" && x.e.Plan.Action == approvals.ActionDeny {
		return b.String() + x.Bad("Refused") + " without a ticket: " + x.e.Problem + "\n"
	}
	b.WriteString(x.summary() + x.preview() + x.verdict() + "\n")
	for _, line := range x.terms() {
		b.WriteString("  " + line + "\n")
	}
	for i := range x.e.Stages {
		b.WriteString("\n" + x.stage(i))
	}
	if x.e.Problem != "" {
		b.WriteString("\n" + x.Bad("It would be refused when submitted: ") + x.e.Problem + "\n")
	}
	return b.String()
}

func (x explanation) title() string {
	path := x.q.call.Path
	if x.q.call.Query != "" {
		path += "?" + x.q.call.Query
	}
	what := x.q.call.Method + " " + path
	if tool := toolcall.Name(x.q.call); tool != "" {
		what = "Tool " + tool
	}
	out := x.Bold(what) + " on " + x.q.call.Upstream + ", by " + x.q.caller.Name
	if x.q.person != "" {
		out += " for " + x.q.person
	}
	return out + ", on " + x.q.at.Format("Mon 2006-01-02 15:04 MST")
}

// operation returns the preset's name for the call, or "" if it has none.
func (x explanation) operation() string {
	switch {
	case x.e.Operation == "":
		return ""
	case x.e.Reads:
		return "Operation: " + term.Line(x.e.Operation) + ", a read\n"
	}
	return "Operation: " + term.Line(x.e.Operation) + "\n"
}

// summary returns what approvers would read first, or "" if the rule has no summary.
func (x explanation) summary() string {
	s := x.e.Summary
	switch {
	case s == nil:
		return ""
	case s.Error != "":
		return x.Alert("The summary cannot be evaluated: ") + s.Error + ". Approvers see the plain call.\n\n"
	}
	out := x.Bold("Summary") + "\n  " + term.Line(s.Title) + "\n"
	for _, f := range s.Fields {
		out += "  " + term.Line(f.Label+": "+f.Value) + "\n"
	}
	return out + "\n"
}

// notes lists what cannot be known offline.
func (x explanation) notes() (out string) {
	if len(x.e.Unknown) > 0 {
		out += x.Alert("note: ") + "the members of Slack user groups are not known offline: " + strings.Join(x.e.Unknown, ", ") + " counts as empty here\n"
	}
	return out
}

// maxListedSteps is the number of rules above which an explanation hides those for other calls.
const maxListedSteps = 20

// otherCall matches the reasons for which a rule has nothing to do with a call. A near miss has a longer reason.
var otherCall = regexp.MustCompile(`^the (upstream|method) is |^the path does not match \S+$`)

func (x explanation) steps() string {
	var rows [][]string
	var matched []bool
	for i, s := range x.e.Steps {
		if len(x.e.Steps) <= maxListedSteps || !otherCall.MatchString(s.Why) {
			rows, matched = append(rows, stepRow(i, s)), append(matched, s.Matched)
		}
	}
	out := x.Columns("", rows, func(row, _ int, text string) string {
		if matched[row] {
			return x.Bold(text)
		}
		return x.Dim(text)
	})
	if hidden := len(x.e.Steps) - len(rows); hidden > 0 {
		out += x.Dim("   Not shown: "+plural.Count(hidden, "rule", "rules")+" for other paths, methods or upstreams. --json lists all.") + "\n"
	}
	return out
}

// verdict returns the policy's decision in one line.
func (x explanation) verdict() string {
	p := x.e.Plan
	switch p.Action {
	case approvals.ActionAllow:
		return x.Good("Allowed") + " by rule " + x.Bold(p.Rule) + ": the call is sent at once, without approval."
	case approvals.ActionApprove:
		return x.Alert("Approval required") + " by rule " + x.Bold(p.Rule) + ": " + plural.Count(len(p.Stages), "stage", "stages") +
			", " + plural.Count(approvalsIn(p), "approval", "approvals") + " in all."
	case approvals.ActionDeny:
	}
	by := ""
	if p.Rule != "" {
		by = " by rule " + x.Bold(p.Rule)
	}
	return x.Bad("Denied") + by + ": " + p.Reason
}

func approvalsIn(p approvals.Plan) (n int) {
	for _, s := range p.Stages {
		for _, set := range s.Need {
			n += set.Approvals
		}
	}
	return n
}

// terms lists the conditions of a plan that needs approval, or says how another call is recorded or announced.
func (x explanation) terms() []string {
	p := x.e.Plan
	if x.e.Record == policy.RecordAccess {
		return []string{
			"Through /proxy, it gets a signed access record. There is no ticket, and the response is not stored.",
			"Through POST /v1/tickets, it gets a ticket.",
		}
	}
	if p.Announce != "" {
		return []string{"It is announced in " + p.Announce + "."}
	}
	if p.Action != approvals.ActionApprove {
		return nil
	}
	out := []string{"Approvers have " + duration.AsConfigured(p.ExpiresIn) + " to decide; once approved, the call is sent within " + duration.AsConfigured(p.ExecuteWithin) + "."}
	if p.Stages[len(p.Stages)-1].Round < 0 {
		out = append(out, "One person can count in the stages of each rule, as that rule says.")
	} else if len(p.Stages) > 1 || len(p.Stages[0].Need) > 1 {
		out = append(out, map[approvals.Distinct]string{
			approvals.DistinctTicket: "One person counts once in all stages together.",
			approvals.DistinctStage:  "One person counts once in each stage.",
		}[p.Distinct])
	}
	if len(p.Excluded) > 0 {
		out = append(out, "Excluded because they count as the requester: "+strings.Join(p.Excluded, ", ")+".")
	}
	if p.BreakGlass != nil {
		line := "May break the glass, with a comment: " + strings.Join(p.BreakGlass.From, " or ")
		if p.BreakGlass.OwnCalls {
			line += ", also on their own calls"
		}
		if p.BreakGlass.Announce != "" {
			line += ", announced in " + p.BreakGlass.Announce
		}
		out = append(out, line+".")
	}
	out = append(out, x.grants()...)
	if p.OnStale == approvals.StaleEnd {
		out = append(out, "If an approval is no longer valid when the call is due, the ticket ends.")
	}
	if line := confirmDescriptions[p.Confirm]; line != "" {
		out = append(out, line)
	}
	if len(p.Redact) > 0 {
		out = append(out, "Hidden from approvers: "+strings.Join(p.Redact, ", ")+".")
	}
	return out
}

// confirmDescriptions describes the Slack confirmation modes other than the default.
var confirmDescriptions = map[approvals.Confirm]string{
	approvals.ConfirmNone:  "In Slack the button approves at once.",
	approvals.ConfirmModal: "In Slack, approvers must open the whole request.",
	approvals.ConfirmCode:  "In Slack, approvers must open the whole request, and type the last four digits of its fingerprint.",
}

func (x explanation) stage(i int) string {
	s, e := x.e.Plan.Stages[i], x.e.Stages[i]
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", x.Bold(fmt.Sprintf("Stage %d: %s", i+1, s.Name)))
	for _, line := range stageTerms(s, e) {
		b.WriteString("  " + line + "\n")
	}
	for _, tier := range e.Tiers {
		b.WriteString("  " + describeTier(tier) + "\n")
	}
	if e.Problem != "" {
		b.WriteString("  " + x.Bad("nobody can complete it: ") + e.Problem + "\n")
	}
	b.WriteString(x.people(e))
	return b.String()
}

func stageTerms(s approvals.Stage, e policy.StageExplanation) []string {
	out := []string{describeSets(e.Sets)}
	if s.Denials > 1 {
		out = append(out, fmt.Sprintf("%d people must deny to end it", s.Denials))
	}
	switch s.Comment {
	case approvals.CommentNever:
	case approvals.CommentBoth:
		out = append(out, "a comment is required")
	case approvals.CommentApprove, approvals.CommentDeny:
		out = append(out, "a comment is required to "+string(s.Comment))
	}
	switch {
	case s.Channel != "" && s.Direct:
		out = append(out, "asked in "+s.Channel+" and by direct message")
	case s.Channel != "":
		out = append(out, "asked in "+s.Channel)
	case s.Direct:
		out = append(out, "asked by direct message")
	}
	if s.RemindEvery > 0 {
		out = append(out, "reminded every "+duration.AsConfigured(s.RemindEvery)+backoff(s))
	}
	if len(s.Hours) > 0 {
		out = append(out, "reminders and escalations wait for working hours")
	}
	return out
}

func backoff(s approvals.Stage) string {
	if s.RemindBackoff <= 1 {
		return ""
	}
	out := fmt.Sprintf(", each wait %d times the one before", s.RemindBackoff)
	if s.RemindMax > 0 {
		out += ", up to " + duration.AsConfigured(s.RemindMax)
	}
	return out
}

func describeTier(t approvals.Tier) string {
	after := "after " + duration.AsConfigured(t.After)
	if t.OffHours {
		after += ", even outside working hours"
	}
	switch {
	case len(t.Need) > 0:
		return after + ": instead " + describeSets(t.Need)
	case t.Mode == approvals.ModeReplace:
		return after + ": " + strings.Join(t.To, " and ") + " are asked instead"
	}
	return after + ": " + strings.Join(t.To, " and ") + " are asked as well"
}

// people lists who can and cannot approve the stage when it opens.
func (x explanation) people(e policy.StageExplanation) string {
	var can, cannot [][]string
	for _, p := range e.People {
		switch {
		case p.Can && p.For != "":
			can = append(can, []string{p.Person, "standing in for " + p.For + ", who is away (" + strings.Join(p.Sets, ", ") + ")"})
		case p.Can:
			can = append(can, []string{p.Person, strings.Join(p.Sets, ", ")})
		default:
			cannot = append(cannot, []string{p.Person, string(p.Code), p.Reason})
		}
	}
	out := "  " + x.Good("can approve") + "\n" + x.Columns("    ", can, nil)
	if len(can) == 0 {
		out = "  " + x.Bad("nobody can approve it when it opens") + "\n"
	}
	if len(cannot) > 0 {
		out += "  " + x.Alert("cannot") + "\n" + x.Columns("    ", cannot, nil)
	}
	return out
}

// formatUTC formats a time to the minute.
func formatUTC(at time.Time) string { return at.UTC().Format("2006-01-02 15:04 UTC") }
