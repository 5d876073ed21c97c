package policy

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

const day = 24 * time.Hour

const (
	defaultExpires = 24 * time.Hour
	maxExpires     = 30 * day
	defaultExecute = 15 * time.Minute
	maxExecute     = day

	maxReason = 1000
	maxRedact = 100
)

func (d *decoder) rule(n ast.Node) {
	before := len(d.Problems)
	r := ruleDraft{at: d.At(n)}
	r.ExpiresIn, r.ExecuteWithin = defaultExpires, defaultExecute
	var distinct, record, stale, confirm, idempotency, assurance, late, announce yamlfile.Word
	var batchAt, budgetAt yamlfile.Pos
	summary := summaryDecoder{decoder: d}
	preview := previewDecoder{decoder: d}
	var grants grantsDraft
	d.Object(n, "a rule", yamlfile.Fields{
		"name":           d.name(&r.name),
		"match":          d.match(&r),
		"action":         d.Word(&r.action),
		"reason":         d.reason(&r.Reason),
		"summary":        summary.decode,
		"report":         summary.report(&r),
		"unique":         summary.unique(&r),
		"preview":        preview.decode,
		"redact":         d.redact(&r),
		"expires_in":     d.Duration(&r.ExpiresIn, time.Second, maxExpires),
		"execute_within": d.Duration(&r.ExecuteWithin, time.Second, maxExecute),
		"stages":         d.CappedList("stages", maxStages, d.stage(&r)),
		"distinct":       d.Choice(&distinct, "ticket", "stage"),
		"on_stale":       d.Choice(&stale, "reopen", "end"),
		"break_glass":    d.breakGlass(&r),
		"confirm":        d.Choice(&confirm, "none", "dialog", "modal", "code"),

		"budget":          d.WithPos(&budgetAt, d.budget(&r)),
		"assurance":       d.Choice(&assurance, "none", "passkey"),
		"success":         d.WithPos(&r.successAt, d.List("success", d.status(&r.Success))),
		"success_when":    d.successWhen(&r.SuccessWhen),
		"idempotency_key": d.WithPos(&r.keyAt, d.Choice(&idempotency, "optional", "required")),
		"justification":   d.justification(&r),
		"grants":          d.grants(&r.Grants, &grants),
		"batch":           d.WithPos(&batchAt, d.Boolean(&r.Batch)),
		"late_approval":   d.Choice(&late, LateSend, LateOnRepeat),
		"record":          d.Choice(&record, "ticket", RecordAccess),
		"continue":        d.WithPos(&r.continueAt, d.Boolean(&r.Continue)),
		"sensitive":       d.WithPos(&r.sensitiveAt, d.Boolean(&r.Sensitive)),
		"announce":        d.Channel(&announce),
	}, "name", "match")
	r.KeyRequired = idempotency.Text == "required"
	r.Name, r.Summary = r.name.Text, summary.finish(&r)
	r.setChoices(distinct, stale, confirm)
	d.finishRule(&r, n)
	d.checkContinue(r, n)
	r.Preview, r.pins = preview.finish(&r), slices.Concat(grants.same, grants.atMost)
	d.setRecord(&r, record)
	d.setAnnounce(&r, announce)
	r.requireAssurance(assurance)
	if assurance.Text != "" && len(r.stages) == 0 && r.Action != approvals.ActionApprove {
		d.Problem(assurance.At, "", "assurance applies only to rules with stages")
	}
	if r.LateApproval = late.Text; late.Text != "" && r.Action != approvals.ActionApprove {
		d.Problem(late.At, "", "late_approval applies only to rules with stages")
	}
	d.checkBudget(r, budgetAt)
	d.checkApplies(r, distinct, stale, confirm)
	d.checkGrants(r, grants)
	d.checkBatch(r, batchAt, assurance)
	r.broken = len(d.Problems) > before
	d.draft.rules = append(d.draft.rules, r)
}

// setAnnounce checks and applies the field announce.
func (d *decoder) setAnnounce(r *ruleDraft, channel yamlfile.Word) {
	r.Announce = channel.Text
	switch {
	case channel.Text == "":
	case r.Action == approvals.ActionApprove || r.Continue:
		d.Problem(channel.At, "to choose where approvers are asked, use notify.channel on a stage", "announce applies only to rules with action: allow or deny")
	case r.Record == RecordAccess:
		d.Problem(channel.At, "remove one of them", "announce tells of a ticket, and a rule with record: access opens none")
	}
}

// setChoices sets the fields whose default is the empty value.
func (r *ruleDraft) setChoices(distinct, stale, confirm yamlfile.Word) {
	if distinct.Text == "stage" {
		r.Distinct = approvals.DistinctStage
	}
	if stale.Text == "end" {
		r.OnStale = approvals.StaleEnd
	}
	if r.Confirm = approvals.Confirm(confirm.Text); confirm.Text == "dialog" {
		r.Confirm = approvals.ConfirmDialog
	}
}

// requireAssurance applies the assurance level to every approval of a rule.
func (r *ruleDraft) requireAssurance(assurance yamlfile.Word) {
	if assurance.Text != string(approvals.AssurancePasskey) {
		return
	}
	for i := range r.Stages {
		r.Stages[i].Assurance = approvals.AssurancePasskey
	}
	if r.BreakGlass != nil {
		r.BreakGlass.Assurance = approvals.AssurancePasskey
	}
}

// finishRule checks what depends only on the rule itself.
func (d *decoder) finishRule(r *ruleDraft, n ast.Node) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		return
	}
	staged := yamlfile.HasField(m, "stages")
	switch strings.ToLower(r.action.Text) {
	case "allow":
		r.Action = approvals.ActionAllow
	case "deny":
		r.Action = approvals.ActionDeny
	case "":
		if staged || !r.Continue {
			r.Action = approvals.ActionApprove
		}
		if !staged && !r.Continue && !yamlfile.HasField(m, "action") {
			d.Problem(r.at, "add stages, or action: allow or deny", "the rule has neither stages nor an action")
		}
	default:
		d.Problem(r.action.At, "to ask people, leave action out and list stages", "action must be allow or deny")
	}
	if r.action.Text != "" && staged {
		d.Problem(r.action.At, "remove one of them", "a rule has an action or stages, not both")
	}
	addsStages := r.Continue && staged
	badAction := r.action.Text != "" && r.Action == ""
	if r.Reason != "" && r.Action != approvals.ActionDeny && !addsStages && !badAction {
		d.Problem(r.at, "", "reason applies only to rules with action: deny, or with continue and stages")
	}
	r.yieldsExpiresIn = r.Continue && !yamlfile.HasField(m, "expires_in")
	r.omitsExecuteWithin = !yamlfile.HasField(m, "execute_within")
	r.yieldsExecuteWithin = r.Continue && r.omitsExecuteWithin
	if r.Reason == "" && r.Action == approvals.ActionDeny {
		r.Reason = "denied by rule " + r.Name
	}
	d.finishStages(r)
}

// checkApplies reports fields that have no effect in a rule of this kind.
func (d *decoder) checkApplies(r ruleDraft, distinct, stale, confirm yamlfile.Word) {
	if len(r.stages) > 0 || (r.Action != approvals.ActionAllow && r.Action != approvals.ActionDeny) {
		return // it has stages, or its action is invalid
	}
	if distinct.Text != "" {
		d.Problem(distinct.At, "", "distinct applies only to rules with stages")
	}
	if confirm.Text != "" {
		d.Problem(confirm.At, "", "confirm applies only to rules with stages")
	}
	if r.glassAt.Src != nil {
		d.Problem(r.glassAt, "", "break_glass applies only to rules with stages")
	}
	if r.Action != approvals.ActionDeny {
		return
	}
	for _, f := range []struct {
		name string
		at   yamlfile.Pos
	}{{"on_stale", stale.At}, {"success", r.successAt}, {"idempotency_key", r.keyAt}, {"sensitive", r.sensitiveAt}, {"justification", r.justificationAt}} {
		if f.at.Src != nil {
			d.Problem(f.at, "", "%s has no effect in a deny rule", f.name)
		}
	}
}

// breakGlass decodes who may bypass the stages.
func (d *decoder) breakGlass(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		var announce yamlfile.Word
		var own bool
		r.glassAt = d.At(n)
		d.Object(n, "break_glass", yamlfile.Fields{
			"from":      d.from("from", &r.glass),
			"announce":  d.Channel(&announce),
			"own_calls": d.Boolean(&own),
		}, "from")
		r.BreakGlass = &approvals.BreakGlass{From: yamlfile.Texts(r.glass), Announce: announce.Text, OwnCalls: own}
	}
}

func (d *decoder) match(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		defer d.takeDoubts(r, len(d.Warnings))
		var one yamlfile.Word
		if m, ok := n.(*ast.MappingNode); ok && yamlfile.HasField(m, "caller") && yamlfile.HasField(m, "callers") {
			d.Problem(d.At(n), "keep callers", "match has both caller and callers")
		}
		d.Object(n, "match", yamlfile.Fields{
			"upstream": d.Word(&r.upstream),
			"methods":  d.Words("methods", &r.methods),
			"path":     d.Word(&r.path),
			"tool":     d.tools(r),
			"caller":   d.Word(&one),
			"callers":  d.Words("callers", &r.callers),
			"when":     d.condition(r),

			"operation": d.operationPatterns(r),
			"reads":     d.reads(r),
		})
		if one.Text != "" {
			r.callers = append(r.callers, one)
		}
		r.Match.Upstream, r.Match.Methods = r.upstream.Text, d.methods(r.methods)
		r.Match.Path, r.Match.Callers = r.path.Text, yamlfile.Texts(r.callers)
		if r.path.Text == "" {
			return
		}
		route, err := urlpath.Parse(r.path.Text)
		if err != nil {
			d.Problem(r.path.At, "", "%s", err)
		}
		r.route = route
	}
}

// reason decodes a free text, which may have several lines.
func (d *decoder) reason(dst *string) yamlfile.Field {
	return func(n ast.Node) {
		text, ok := d.TextOf(n)
		switch {
		case !ok:
		case strings.TrimSpace(text) == "":
			d.Problem(d.At(n), "", "%s is empty", d.Label)
		case len(text) > maxReason:
			d.Problem(d.At(n), "", "%s is longer than %d bytes", d.Label, maxReason)
		default:
			*dst = strings.TrimSpace(text)
			d.WarnCutAtHash(n)
		}
	}
}

var redactPattern = regexp.MustCompile(`^(headers\.[!#$%&'*+.^_|~0-9A-Za-z-]+|query\.\S+|body|(body|preview)\.[^\s.]+(\.[^\s.]+)*)$`)

func (d *decoder) redact(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		d.Words("redact", &r.redact)(n)
		words := r.redact
		if len(words) > maxRedact {
			d.Problem(d.At(n), "", "redact has %d items, at most %d are allowed", len(words), maxRedact)
		}
		for _, w := range words {
			if w.Text = bodyField(w.Text); !redactPattern.MatchString(w.Text) {
				d.Problem(w.At, "", "redact takes headers.NAME, query.NAME, body or body.FIELD.FIELD")
				continue
			}
			if strings.HasPrefix(w.Text, "headers.") {
				w.Text = strings.ToLower(w.Text)
			}
			r.Redact = append(r.Redact, w.Text)
		}
	}
}
