package policy

import (
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/text/duration"
	"countersign/policy/yamlfile"
)

const (
	maxStages    = 10
	maxSets      = 10
	maxTiers     = 10
	maxFrom      = 100
	maxApprovals = 100
	maxBackoff   = 10
)

// commentRules maps the values of comment. By default a denial needs a comment.
var commentRules = map[string]approvals.CommentRule{
	"": approvals.CommentDeny, "never": approvals.CommentNever, "approve": approvals.CommentApprove,
	"deny": approvals.CommentDeny, "both": approvals.CommentBoth,
}

func (d *decoder) stage(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		s := stageDraft{at: d.At(n), denials: 1}
		var comment yamlfile.Word
		d.Object(n, "a stage", yamlfile.Fields{
			"name":     d.name(&s.name),
			"need":     d.CappedList("need", maxSets, d.approverSet(&s.need)),
			"denials":  d.Number(&s.denials, &s.denialAt, 1, maxApprovals),
			"comment":  d.Choice(&comment, "never", "approve", "deny", "both"),
			"remind":   d.remind(&s.remind),
			"escalate": d.CappedList("escalate", maxTiers, d.tier(&s)),
			"notify":   d.notify(&s),
		}, "name", "need")
		s.comment = commentRules[comment.Text]
		r.stages = append(r.stages, s)
	}
}

func (d *decoder) approverSet(dst *[]setDraft) yamlfile.Field {
	return func(n ast.Node) {
		set := setDraft{at: d.At(n)}
		d.Object(n, "an approver set", yamlfile.Fields{
			"from":      d.from("from", &set.from),
			"approvals": d.Number(&set.approvals, &set.approvalsAt, 1, maxApprovals),
		}, "from", "approvals")
		*dst = append(*dst, set)
	}
}

func (d *decoder) from(what string, dst *[]yamlfile.Word) yamlfile.Field {
	return func(n ast.Node) {
		d.Words(what, dst)(n)
		if len(*dst) > maxFrom {
			d.Problem(d.At(n), "make a group of them", "%s has %d items, at most %d are allowed", what, len(*dst), maxFrom)
		}
	}
}

func (d *decoder) remind(r *remindDraft) yamlfile.Field {
	return func(n ast.Node) {
		r.at, r.backoff = d.At(n), 1
		var backoffAt yamlfile.Pos
		d.Object(n, "remind", yamlfile.Fields{
			"every":   d.Duration(&r.every, time.Second, maxExpires),
			"backoff": d.Number(&r.backoff, &backoffAt, 1, maxBackoff),
			"at_most": func(n ast.Node) {
				r.mostAt = d.At(n)
				d.Duration(&r.most, time.Second, maxExpires)(n)
			},
		}, "every")
		switch {
		case r.most == 0 || r.every == 0:
		case r.backoff == 1 && backoffAt.Src == nil:
			d.Problem(r.mostAt, "set backoff", "at_most has no effect without backoff")
		case r.most < r.every:
			d.Problem(r.mostAt, "", "at_most must not be less than every: %s", duration.AsConfigured(r.every))
		}
	}
}

func (d *decoder) notify(s *stageDraft) yamlfile.Field {
	return func(n ast.Node) {
		d.Object(n, "notify", yamlfile.Fields{
			"channel":  d.Channel(&s.channel),
			"fallback": d.Channel(&s.fallback),
			"direct":   d.Boolean(&s.direct),
			"email":    d.Boolean(&s.email),
		})
	}
}

func (d *decoder) tier(s *stageDraft) yamlfile.Field {
	return func(n ast.Node) {
		t := tierDraft{at: d.At(n)}
		mode := yamlfile.Word{Text: string(approvals.ModeAdd)}
		d.Object(n, "an escalation", yamlfile.Fields{
			"after": func(n ast.Node) {
				t.afterAt = d.At(n)
				d.Duration(&t.after, time.Second, maxExpires)(n)
			},
			"to":        d.from("to", &t.to),
			"need":      d.CappedList("need", maxSets, d.approverSet(&t.need)),
			"mode":      d.Choice(&mode, string(approvals.ModeAdd), string(approvals.ModeReplace)),
			"off_hours": d.Boolean(&t.offHours),
		}, "after")
		t.mode = approvals.Mode(mode.Text)
		d.finishTier(t, n)
		s.tiers = append(s.tiers, t)
	}
}

// finishTier checks that an escalation has exactly one of to and need.
func (d *decoder) finishTier(t tierDraft, n ast.Node) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		return
	}
	switch to, need := yamlfile.HasField(m, "to"), yamlfile.HasField(m, "need"); {
	case to && need:
		d.Problem(t.at, "", `an escalation has "to" or "need", not both`)
	case !to && !need:
		d.Problem(t.at, "", `an escalation needs the field "to", or "need" with mode: replace`)
	case need && t.mode == approvals.ModeAdd:
		d.Problem(t.at, `add mode: replace, or use "to"`, "need replaces the stage's approver sets, so the mode must be replace")
	}
}

// finishStages checks the timers and turns the stages into those of a plan.
func (d *decoder) finishStages(r *ruleDraft) {
	seen := make(map[string]bool)
	for _, s := range r.stages {
		if s.name.Text != "" && seen[s.name.Text] {
			d.Problem(s.name.At, "", "the rule has a stage %q already", s.name.Text)
		}
		seen[s.name.Text] = true
		if s.remind.every >= r.ExpiresIn {
			d.Problem(s.remind.at, "", "the first reminder would come after the ticket has expired (expires_in: %s)", duration.AsConfigured(r.ExpiresIn))
		}
		d.checkTiers(s, r.ExpiresIn)
		r.Stages = append(r.Stages, s.stage())
	}
}

func (d *decoder) checkTiers(s stageDraft, expires time.Duration) {
	var last time.Duration
	for _, t := range s.tiers {
		switch {
		case t.after == 0: // reported
		case t.after <= last:
			d.Problem(t.afterAt, "", "escalations must be in order: %s is not later than %s before it", duration.AsConfigured(t.after), duration.AsConfigured(last))
		case t.after >= expires:
			d.Problem(t.afterAt, "", "the escalation would come after the ticket has expired (expires_in: %s)", duration.AsConfigured(expires))
		}
		last = max(last, t.after)
	}
}

func (s stageDraft) stage() approvals.Stage {
	out := approvals.Stage{
		Name: s.name.Text, Need: sets(s.need), Denials: s.denials, Channel: s.channel.Text, Comment: s.comment,
		Fallback: s.fallback.Text, Direct: s.direct, Email: s.email, RemindEvery: s.remind.every, RemindMax: s.remind.most,
	}
	if s.remind.backoff > 1 {
		out.RemindBackoff = s.remind.backoff
	}
	for _, t := range s.tiers {
		out.Escalate = append(out.Escalate, approvals.Tier{
			After: t.after, To: yamlfile.Texts(t.to), Mode: t.mode, Need: sets(t.need), OffHours: t.offHours,
		})
	}
	return out
}

func sets(drafts []setDraft) []approvals.ApproverSet {
	var out []approvals.ApproverSet
	for _, set := range drafts {
		out = append(out, approvals.ApproverSet{From: yamlfile.Texts(set.from), Approvals: set.approvals})
	}
	return out
}
