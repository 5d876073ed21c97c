package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/text/plural"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const (
	defaultRunDuration = time.Hour
	defaultRunCalls    = 100
	// maxRunOutcomes bounds the combinations of escalations that are compared with a covered rule.
	maxRunOutcomes = 4096
)

// runDraft is a run as written. Its approval is a rule, so that the checks of rules apply to it.
type runDraft struct {
	ruleDraft
	covers      []yamlfile.Word
	maxDuration time.Duration
	maxCalls    int
}

func (r runDraft) run() Run {
	return Run{Rule: r.Rule, Covers: yamlfile.Texts(r.covers), MaxDuration: r.maxDuration, MaxCalls: r.maxCalls}
}

func (d *decoder) run(n ast.Node) {
	before := len(d.Problems)
	r := runDraft{ruleDraft: ruleDraft{at: d.At(n)}, maxDuration: defaultRunDuration}
	r.Action, r.ExpiresIn, r.ExecuteWithin = approvals.ActionApprove, defaultExpires, defaultExecute
	var distinct, stale, confirm, assurance yamlfile.Word
	var callsAt yamlfile.Pos
	d.Object(n, "a run", yamlfile.Fields{
		"name":           d.name(&r.name),
		"callers":        d.Words("callers", &r.callers),
		"covers":         d.Words("covers", &r.covers),
		"max_duration":   d.Duration(&r.maxDuration, approvals.MinGrantDuration, approvals.MaxGrantDuration),
		"max_calls":      d.Number(&r.maxCalls, &callsAt, 1, approvals.MaxRunCalls),
		"stages":         d.CappedList("stages", maxStages, d.stage(&r.ruleDraft)),
		"redact":         d.redact(&r.ruleDraft),
		"expires_in":     d.Duration(&r.ExpiresIn, time.Second, maxExpires),
		"execute_within": d.Duration(&r.ExecuteWithin, time.Second, maxExecute),
		"distinct":       d.Choice(&distinct, "ticket", "stage"),
		"on_stale":       d.Choice(&stale, "reopen", "end"),
		"confirm":        d.Choice(&confirm, "none", "dialog", "modal", "code"),
		"justification":  d.justification(&r.ruleDraft),
		"assurance":      d.Choice(&assurance, "none", "passkey"),
	}, "name", "callers", "stages")
	r.Name, r.Match.Callers = r.name.Text, yamlfile.Texts(r.callers)
	r.setChoices(distinct, stale, confirm)
	d.finishStages(&r.ruleDraft)
	r.requireAssurance(assurance)
	switch {
	case len(r.covers) == 0 && r.maxCalls > 0:
		d.Problem(callsAt, "add covers, or remove max_calls", "max_calls has no effect in a run that covers no rules")
	case len(r.covers) > 0 && r.maxCalls == 0:
		r.maxCalls = defaultRunCalls
	}
	r.broken = len(d.Problems) > before
	d.draft.runs = append(d.draft.runs, r)
}

// rulesAndRuns lists everything that has stages.
func (d *draft) rulesAndRuns() []*ruleDraft {
	out := make([]*ruleDraft, 0, len(d.rules)+len(d.runs))
	for i := range d.rules {
		out = append(out, &d.rules[i])
	}
	for i := range d.runs {
		out = append(out, &d.runs[i].ruleDraft)
	}
	return out
}

// checkRuns checks the rules that each run covers.
func (d *decoder) checkRuns() {
	if len(d.draft.runs) == 0 {
		return
	}
	var names []string
	for _, r := range d.draft.rules {
		names = append(names, r.Name)
	}
	known, dir := phrase.NewNameSet(names), d.directory()
	for _, run := range d.draft.runs {
		var covered []Match
		for _, w := range run.covers {
			i := slices.Index(names, w.Text)
			if !d.known("rule", w, known) || i < 0 {
				continue
			}
			rule := d.draft.rules[i]
			covered = append(covered, rule.Match)
			switch {
			case rule.Action == approvals.ActionDeny:
				d.Problem(w.At, "remove it from covers", "rule %q denies its calls, and a run cannot change that", w.Text)
			case rule.Action != approvals.ActionApprove:
				d.Problem(w.At, "remove it from covers; the run's key can make those calls anyway", "rule %q needs no approval", w.Text)
			case !run.broken && !rule.broken:
				if less, hint := needsLess(run.Rule, rule.Rule, dir); less != "" {
					d.Problem(w.At, hint, "run %q needs less than rule %q, which it covers: %s", run.Name, w.Text, less)
				}
			}
		}
		d.checkRunCallers(run, covered)
	}
}

// checkRunCallers reports a caller for whom the run would cover nothing. Its card would look like a plain approval step.
func (d *decoder) checkRunCallers(run runDraft, covered []Match) {
	for _, w := range run.callers {
		for _, c := range d.draft.callers {
			reaches := func(m Match) bool { return len(m.upstreamsOf(w.Text, yamlfile.Texts(c.upstreams))) > 0 }
			if c.name.Text == w.Text && len(covered) > 0 && !slices.ContainsFunc(covered, reaches) {
				d.Problem(w.At, "check the caller's upstreams and the rules' callers", "no call of caller %q can match a rule that run %q covers", w.Text, run.Name)
			}
		}
	}
}

// needsLess says how a run could be approved more easily than a call under a rule, and how to fix that. It returns "" if
// every approval of the run also meets the rule, as the check before each covered call demands.
func needsLess(run, rule Rule, dir approvals.Directory) (less, hint string) {
	some := func(r Rule, test func(approvals.Stage) bool) bool { return slices.ContainsFunc(r.Stages, test) }
	commented := func(s approvals.Stage) bool { return s.Comment.Demands(approvals.Approve) }
	fewestDenials := slices.MinFunc(rule.Stages, func(a, b approvals.Stage) int { return a.Denials - b.Denials }).Denials
	switch {
	case run.Confirm.Stricter(rule.Confirm) != run.Confirm:
		return "the rule has a stricter confirmation", "give the run the rule's confirm"
	case needsPasskey(rule) && !needsPasskey(run):
		return "the rule needs a passkey", "add assurance: passkey to the run"
	case sameStages(run, rule):
		return "", ""
	case some(rule, commented) && some(run, func(s approvals.Stage) bool { return !commented(s) }):
		return "the rule needs a comment with an approval", "require a comment in every stage of the run"
	case some(run, func(s approvals.Stage) bool { return s.Denials > fewestDenials }):
		return fmt.Sprintf("%s a call under the rule", plural.Count(fewestDenials, "denial ends", "denials end")), "lower denials in the run's stages"
	}
	if less = approvalGap(run, rule, dir); less == "" {
		return "", ""
	}
	return less, "give the run the rule's stages, or need more approvals from the rule's approvers"
}

// approvalGap describes an approver set of a rule that the approvers of a run, or of another rule, may not fill. It
// returns "" if they always fill all.
func approvalGap(run, rule Rule, dir approvals.Directory) (gap string) {
	var needed []approvals.ApproverSet
	for _, s := range rule.Stages {
		needed = append(needed, s.Need...)
	}
	// With distinct: stage, the same people can approve every stage, so one stage must be enough by itself.
	ways := [][]approvals.Stage{run.Stages}
	if run.Distinct == approvals.DistinctStage {
		ways = slices.Collect(slices.Chunk(run.Stages, 1))
	}
	for _, stages := range ways {
		if gap = quorumGap(stages, needed, dir); gap == "" {
			break
		}
	}
	return gap
}

// sameStages reports whether a run has exactly the requirements of a rule's stages.
func sameStages(run, rule Rule) bool {
	requirements := func(r Rule) string {
		var parts []any
		for _, s := range r.Stages {
			parts = append(parts, s.Need, s.Denials, s.Comment, s.Assurance, s.Escalate)
		}
		return digest(runDomain, parts)
	}
	return requirements(run) == requirements(rule) && (run.Distinct == rule.Distinct || run.Distinct == approvals.DistinctTicket)
}

// quorumGap describes a needed set that the approvers of some stages may not fill, after any of their escalations. It
// returns "" if they always fill all.
func quorumGap(stages []approvals.Stage, needed []approvals.ApproverSet, dir approvals.Directory) string {
	outcomes := [][]approvals.ApproverSet{nil}
	for _, s := range stages {
		var next [][]approvals.ApproverSet
		for fired := range len(s.Escalate) + 1 {
			for _, sets := range outcomes {
				next = append(next, slices.Concat(sets, after(s, fired).Need))
			}
		}
		if outcomes = next; len(outcomes) > maxRunOutcomes {
			return "the run has too many escalations to compare"
		}
	}
	for i, given := range outcomes {
		if set, ok := unfilled(given, needed, dir); ok {
			text := fmt.Sprintf("the rule needs %s from %s", plural.Count(set.Approvals, "approval", "approvals"), strings.Join(set.From, ", "))
			if len(needed) > 1 {
				text += " besides its others"
			}
			if i > 0 {
				text += ", and the run may lack that after an escalation"
			}
			return text
		}
	}
	return ""
}

// unfilled assigns the given approvals to the needed ones, each to one. An approval fits a set if everyone who could give
// it is in that set. It returns a needed set that stays short.
func unfilled(given, needed []approvals.ApproverSet, dir approvals.Directory) (approvals.ApproverSet, bool) {
	fits := make([][]bool, len(needed))
	for n, set := range needed {
		members := dir.Members(set.From)
		for _, g := range given {
			fits[n] = append(fits[n], !slices.ContainsFunc(g.From, func(name string) bool {
				outside := dir.Live[name] != "" || name == approvals.RequestersManager // its members are not known yet
				for person := range dir.Members([]string{name}) {
					outside = outside || !members[person]
				}
				return outside && !slices.Contains(set.From, name)
			}))
		}
	}
	serves := make([][]int, len(given)) // for each given set, the needed set that each of its approvals fills
	var fill func(n int, tried []bool) bool
	fill = func(n int, tried []bool) bool {
		for g := range given {
			if !fits[n][g] || tried[g] {
				continue
			}
			if tried[g] = true; len(serves[g]) < given[g].Approvals {
				serves[g] = append(serves[g], n)
				return true
			}
			for i, other := range serves[g] {
				if fill(other, tried) {
					serves[g][i] = n
					return true
				}
			}
		}
		return false
	}
	for n, set := range needed {
		for range set.Approvals {
			if !fill(n, make([]bool, len(given))) {
				return set, true
			}
		}
	}
	return approvals.ApproverSet{}, false
}
