package policy

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/preset"
	"countersign/internal/form"
	"countersign/internal/text/shorten"
	"countersign/policy/cel"
)

// maxResultText bounds a text of a form's result, in characters.
const maxResultText = 20_000

// resultGap stands for an expression that fails or gives null.
const resultGap = "[not available]"

// FormRecord returns what a new ticket keeps of its form. It leaves out a result that does not apply under the plan, so
// that the card does not announce it.
func (c *Config) FormRecord(f Form, plan approvals.Plan, call approvals.Call) form.Record {
	out := form.Record{Title: f.Title, Values: form.Values(f.Fields, call.FormValues)}
	switch {
	case c.recordsDownload(plan, call):
		out.Result.Download = f.Result.Download
	case !c.guardsResult(plan, call):
		out.Result = f.Result
	}
	return out
}

// FormDisclosure returns what a person may see of the response to a form's call. Slack, the ticket's page and the download
// all use it. Only the form's requester gets anything. A setting applies only if the ticket has stored it, and the form
// still has it.
func (c *Config) FormDisclosure(person string, t approvals.Ticket) form.Disclosure {
	record, _ := form.RecordOf(t)
	stored := record.Result
	if stored == (form.Result{}) || person == "" || !c.directory.Was(person, t.OnBehalfOf, t.CreatedAt) {
		return form.Disclosure{}
	}
	f, _ := c.Form(t.Plan.Form())
	out := form.Disclosure{Download: stored.Download && f.Result.Download}
	switch {
	case c.recordsDownload(t.Plan, t.Call):
		return out
	case c.guardsResult(t.Plan, t.Call) || c.today(t).Sensitive:
		return form.Disclosure{}
	}
	text, was, is := f.success, stored.Success, f.Result.Success
	if t.State == approvals.Failed {
		text, was, is = f.failure, stored.Failure, f.Result.Failure
	}
	if was != "" && was == is && form.Answered(t) {
		u, _ := c.Upstream(t.Call.Upstream)
		out.Text = func(r approvals.Result) (string, bool) { return text.fromResponse(r, u, c.operation(t.Call)) }
	}
	return out
}

// recordsDownload reports whether a guarded response may be downloaded, because each read of it is recorded. That is so only
// if the ticket's own plan is sensitive.
func (c *Config) recordsDownload(plan approvals.Plan, call approvals.Call) bool {
	return plan.Sensitive && !c.presetHidesResult(call)
}

// guardsResult reports whether a preset hides a call's response, or whether a rule of its plan was or is sensitive.
func (c *Config) guardsResult(plan approvals.Plan, call approvals.Call) bool {
	sensitiveNow := slices.ContainsFunc(c.rulesOf(plan), func(r Rule) bool { return r.Sensitive })
	return plan.Sensitive || sensitiveNow || c.presetHidesResult(call)
}

// fromResponse fills a text of a form's result. whole is false if it has a gap.
func (t textTemplate) fromResponse(r approvals.Result, u Upstream, op preset.Operation) (_ string, whole bool) {
	input := cel.ResponseInput(r, op)
	unknown := func(name string) bool { // not even has() can tell whether the upstream sent it
		stored := slices.ContainsFunc(r.Headers, func(h approvals.Header) bool { return strings.EqualFold(h.Name, name) })
		return !stored && !callcheck.KeepsResponseHeader(u.ResponseHeaders, name)
	}
	parts := []string{t.literals[0]}
	whole = true
	for i, e := range t.expressions {
		text, ok := e.ResultText(input, maxResultText)
		if !ok || slices.ContainsFunc(e.Headers, unknown) {
			text, whole = resultGap, false
		}
		parts = append(parts, text, t.literals[i+1])
	}
	return shorten.Runes(strings.TrimSpace(strings.Join(parts, "")), maxResultText), whole
}
