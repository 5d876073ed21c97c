package policy

import (
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
	"countersign/internal/form"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// checkForms checks what forms refer to, and completes their fields.
func (d *decoder) checkForms() {
	forms, users := registry{}, phrase.NewNameSet(d.approverNames())
	callers, upstreams := phrase.NewNameSet(d.callerNames()), phrase.NewNameSet(d.upstreamNames())
	for i, f := range d.draft.forms {
		d.add(forms, "the form", f.name)
		if i == maxForms {
			d.Problem(f.name.At, "", "at most %d forms are allowed", maxForms)
		}
		for _, w := range f.users {
			d.known("person or group", w, users)
		}
		d.known("caller", f.caller, callers)
		d.known("upstream", f.upstream, upstreams)
		d.checkFormExpressions(f)
		caller := slices.IndexFunc(d.draft.callers, func(c callerDraft) bool { return c.name.Text == f.Caller })
		upstream := slices.IndexFunc(d.draft.upstreams, func(u upstreamDraft) bool { return u.name.Text == f.Call.Upstream })
		if caller >= 0 && upstream >= 0 && f.Call.Method != "" && f.Call.Path != "" && len(d.Problems) == 0 {
			d.checkFormCall(f, d.draft.callers[caller], d.draft.upstreams[upstream].Upstream)
		}
	}
}

// checkFormExpressions checks the fields that a form's call reads.
func (d *decoder) checkFormExpressions(f formDraft) {
	var names []string
	for _, field := range f.Fields {
		names = append(names, field.Name)
	}
	for _, use := range f.uses {
		fields, only := use.FormFields()
		for _, name := range fields {
			switch i := slices.Index(names, name); {
			case i < 0:
				d.Problem(use.at, phrase.DidYouMean(name, names), "the form has no field %q", phrase.Shorten(name))
			case f.Fields[i].Optional && (!only || !use.whole) && !strings.Contains(use.Text, "has("):
				d.Problem(use.at, "test it with has(fields."+name+"), or make it required", "the call cannot be built if the optional field %q is empty", name)
			}
		}
		for _, field := range f.Fields {
			if field.Unit != form.Minor && use.Computes(field.Name) {
				d.Problem(use.at, fmt.Sprintf("write fields.%s alone, or has(fields.%[1]s)", field.Name),
					"CEL has no decimals, so an expression cannot use the field %q, whose unit is %s", field.Name, field.Unit)
			}
		}
		for _, path := range use.Fields {
			if fact, ok := strings.CutPrefix(path, "requester."); ok && fact != "name" && fact != "email" {
				d.Problem(use.at, "write requester.name or requester.email", "a form cannot read %s", phrase.Shorten(path))
			}
		}
		if use.place == "body.query" && strings.HasSuffix(strings.ToLower(f.Call.Path), "graphql") {
			d.Problem(use.at, "pass it in variables", "a value within a GraphQL query could change the query")
		}
	}
	for _, name := range names {
		mayRead := func(use expressionUse) bool {
			return strings.Contains(use.Text, name) || strings.TrimSpace(use.Text) == "fields"
		}
		if !slices.ContainsFunc(f.uses, mayRead) {
			d.Warn(f.name.At, "use it in the call, or remove it", "the call does not use the field %q, so no approver sees its value", name)
		}
	}
}

// checkFormCall reports a form whose calls would all be refused.
func (d *decoder) checkFormCall(f formDraft, caller callerDraft, u Upstream) {
	path := strings.Join(f.Call.path.literals, "x")
	switch err := u.Allowlist().Paths.Check(path); {
	case caller.person.Text != "":
		d.Problem(f.caller.At, "give the form a caller of its own", "caller %q is one person, so it cannot serve a form", f.Caller)
	case !slices.Contains(yamlfile.Texts(caller.upstreams), f.Call.Upstream):
		d.Problem(f.upstream.At, "add it to the caller's upstreams", "caller %q may not use upstream %q", f.Caller, f.Call.Upstream)
	case u.Protocol == ProtocolMCP:
		d.Problem(f.upstream.At, "", "a form cannot call an MCP server")
	case !slices.Contains(u.Methods, f.Call.Method):
		d.Problem(f.method.At, "", "upstream %q does not allow %s", f.Call.Upstream, f.Call.Method)
	case err != nil:
		d.Problem(f.path.At, "", "%s", err)
	default:
		call := approvals.Call{Upstream: f.Call.Upstream, Method: f.Call.Method, Path: path}
		stripe := u.api().Describe(call, urlpath.Segments(path), request.Read(call)).StripeUnits
		for i := range f.Fields {
			d.finishField(&f.Fields[i], f.drafts[i], stripe)
		}
		segments, _ := u.splitPath(path)
		d.warnOfHiddenFields(f, segments)
	}
}

// warnOfHiddenFields warns if a rule that may apply to a form's call hides what a person types.
func (d *decoder) warnOfHiddenFields(f formDraft, path []string) {
	for _, r := range d.draft.rules {
		m := r.Match
		if !f.mayMatch(m, r.route, path) {
			continue
		}
		hidden := display.NewRedaction(r.Redact)
		for _, use := range f.uses {
			if fields, _ := use.FormFields(); len(fields) > 0 && hidden.Hides(use.place) {
				d.Warn(use.at, "do not ask for secrets in a form", "rule %q hides %s, but Slack sees what is typed in the field %q", r.Name, use.place, fields[0])
			}
		}
		if !r.Continue && r.Budget == nil && m.When == "" && len(m.Operations) == 0 && m.Reads == nil {
			return // no later rule gets the call
		}
	}
}
