package policy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

// This file warns about settings that load but cannot take effect for the calls that their rule matches.

// Variables that only a tool call has, and those that only an HTTP call has.
var (
	toolVariables = []string{"tool", "args"}
	httpVariables = []string{"method", "query", "query_all", "form", "form_all", "headers", "graphql.operation", "graphql.fields"}
)

const (
	writeHTTP = "use method, path, query.NAME or body.FIELD: a typed tool makes an HTTP call"
	writeTool = "use tool or args.FIELD"
)

// targets are the upstreams that a rule can match, by kind.
type targets struct{ http, mcp []Upstream }

func (d *decoder) targetsOf(r *ruleDraft) (out targets) {
	for _, u := range d.draft.upstreams {
		switch {
		case r.Match.Upstream != "" && r.Match.Upstream != u.Name:
		case u.Protocol == ProtocolMCP:
			out.mcp = append(out.mcp, u.Upstream)
		case len(r.Match.Tools) == 0:
			out.http = append(out.http, u.Upstream)
		}
	}
	return out
}

// lacks says why none of the calls has a variable, and what to write instead. It returns "" if some call has it.
func (t targets) lacks(variable string) (why, hint string) {
	switch {
	case len(t.mcp) == 0 && slices.Contains(toolVariables, variable):
		return "only a call to an upstream with protocol: mcp has " + variable, writeHTTP
	case len(t.http) == 0 && slices.Contains(httpVariables, variable):
		return "a call to an upstream with protocol: mcp has no " + variable, writeTool
	}
	return "", ""
}

func (d *decoder) checkEffects() {
	for i := range d.draft.rules {
		r := &d.draft.rules[i]
		t := d.targetsOf(r)
		if r.broken || len(t.http)+len(t.mcp) == 0 {
			continue
		}
		d.warnOfVariables(r, t)
		d.warnOfUnseenParts(r, t)
		d.warnOfTypedTools(r)
		r.doubtPathPrefix(t)
		d.checkRedactions(r, t)
		d.warnOfPins(r, t)
		d.warnOfReport(r, t)
		d.warnOfSettings(r, t)
	}
}

// doubtPathPrefix records a path that starts as the call's whole URL does. A rule sees only what follows base_url.
func (r *ruleDraft) doubtPathPrefix(t targets) {
	lacksPrefix := func(u Upstream) bool {
		starts := func(prefix string) bool { return prefix != "" && strings.HasPrefix(r.Match.Path+"/", prefix+"/") }
		return u.BaseURL == nil || (!starts(u.BaseURL.EscapedPath()) && !starts("/proxy/"+u.Name))
	}
	if len(t.mcp) == 0 && !slices.ContainsFunc(t.http, lacksPrefix) {
		r.doubt(r.path.At, "write only the rest; if calls do repeat that part, write a {variable} for it",
			"the path starts with that of base_url or of the proxy, but a call's path is only what follows")
	}
}

// warnOfVariables warns about expressions that read a variable which the rule's calls do not have.
func (d *decoder) warnOfVariables(r *ruleDraft, t targets) {
	check := func(at yamlfile.Pos, what string, conditions ...*cel.Condition) {
		for _, variable := range slices.Concat(toolVariables, httpVariables) {
			why, hint := t.lacks(variable)
			if why != "" && slices.ContainsFunc(conditions, func(c *cel.Condition) bool { return c.Uses[variable] }) {
				d.Warn(at, hint, "%s reads %s, but %s", what, variable, why)
			}
		}
	}
	if r.when.Condition != nil {
		before := len(d.Warnings)
		check(r.when.at.Pos(1, 0), "the condition", r.when.Condition)
		d.takeDoubts(r, before)
	}
	if r.Budget != nil && r.Budget.sum != nil {
		check(r.at, "the budget", r.Budget.sum.Condition)
	}
	for _, e := range cmp.Or(r.Unique, &Unique{}).by {
		check(r.uniqueAt, "unique", e.Condition)
	}
	if r.Summary != nil {
		var expressions []*cel.Condition
		for _, e := range slices.Concat(r.Summary.title, r.Summary.fields) {
			expressions = append(expressions, e.Condition)
		}
		check(r.at, "the summary", expressions...)
	}
}

// warnOfUnseenParts warns about a condition that looks for a part of the request which no condition sees.
func (d *decoder) warnOfUnseenParts(r *ruleDraft, t targets) {
	if r.when.Condition == nil || len(t.http) == 0 {
		return
	}
	at := r.when.at.Pos(1, 0)
	if r.when.SeeksQueryInPath() {
		r.doubt(at, "test query.NAME", "the condition looks for a query in the path, which never has one")
	}
	for _, name := range r.when.Headers {
		adds := func(u Upstream) bool {
			return slices.ContainsFunc(u.asSent(approvals.Call{}).Headers, func(h approvals.Header) bool { return strings.EqualFold(h.Name, name) })
		}
		if callcheck.Forbidden(name) && !slices.ContainsFunc(t.http, adds) {
			r.doubt(at, "test caller.name or another part of the call", "the condition reads the header %s, which is never part of a call", name)
		}
	}
}

// warnOfTypedTools warns about a rule for every MCP server that names a tool of an HTTP upstream.
func (d *decoder) warnOfTypedTools(r *ruleDraft) {
	if r.Match.Upstream != "" || !slices.ContainsFunc(d.draft.upstreams, func(u upstreamDraft) bool { return u.Protocol == ProtocolMCP }) {
		return // another check reports it
	}
	for _, u := range d.draft.upstreams {
		prefix := u.Name + "_"
		inCondition := r.when.Condition != nil && r.when.Uses["tool"] && (strings.Contains(r.Match.When, `"`+prefix) || strings.Contains(r.Match.When, "'"+prefix))
		inMatch := slices.ContainsFunc(r.Match.Tools, func(name string) bool { return strings.HasPrefix(name, prefix) })
		if u.MCP != nil && (inCondition || inMatch) {
			r.doubt(r.at, writeHTTP, "the rule names a tool of upstream %q, but only a call to an upstream with protocol: mcp has tool", u.Name)
		}
	}
}

// checkRedactions refuses entries of redact that name nothing in the rule's calls, because the value would be shown.
func (d *decoder) checkRedactions(r *ruleDraft, t targets) {
	typed := slices.IndexFunc(t.http, func(u Upstream) bool { return u.MCP != nil })
	for _, w := range r.redact {
		switch part, rest, _ := strings.Cut(w.Text, "."); {
		case slices.ContainsFunc(strings.Split(rest, "."), isPattern):
			d.Problem(w.At, "list each name, such as body.password and body.*.password", "%s is no pattern: a * stands only for one whole name", w.Text)
		case part == "args" && typed >= 0:
			report := d.Problem
			if len(t.mcp) > 0 { // it may be meant for those tools
				report = d.Warn
			}
			report(w.At, redactionFor(rest), "the tools of upstream %q make HTTP calls, so %s does not name their argument", t.http[typed].Name, w.Text)
		case part == "headers" && len(t.http) == 0:
			d.Problem(w.At, "write args.FIELD", "%s hides nothing: a call to an upstream with protocol: mcp has no headers", w.Text)
		case part == "preview" && r.Preview == nil && !r.Continue:
			d.Problem(w.At, "write body."+rest+", or add a preview", "%s hides nothing: the rule has no preview", w.Text)
		}
	}
}

// isPattern reports whether a step of a field has a star that is taken literally, as in pass* or **.
func isPattern(step string) bool {
	return slices.ContainsFunc(strings.FieldsFunc(step, func(r rune) bool { return r == '[' || r == ']' }), func(name string) bool {
		return name != "*" && strings.Contains(name, "*")
	})
}

// redactionFor says how to redact an argument of a typed tool.
func redactionFor(argument string) string {
	if part, _, _ := strings.Cut(argument, "."); part == "body" || part == "query" || part == "headers" {
		return "write " + argument
	}
	return fmt.Sprintf("write query.%[1]s, headers.%[1]s or body.%[1]s; a part of the path cannot be hidden", cmp.Or(argument, "NAME"))
}

// warnOfPins warns about a pinned field that keeps a rule from ever offering a standing approval.
func (d *decoder) warnOfPins(r *ruleDraft, t targets) {
	for _, w := range r.pins {
		variable, _, _ := strings.Cut(w.Text, ".")
		why, hint := t.lacks(variable)
		if why == "" && d.mayHide(r, t, w.Text) {
			why, hint = "it is hidden from approvers", "pin another field"
		}
		if why != "" {
			d.Warn(w.At, hint, "no standing approval is offered, because %s cannot be pinned: %s", w.Text, why)
		}
	}
}

var pathVariables = regexp.MustCompile(`\{[^{}]*\}`)

// mayHide reports whether a rule, an earlier rule with continue or a preset hides a field in the rule's calls.
func (d *decoder) mayHide(r *ruleDraft, t targets, field string) bool {
	hidden := slices.Clone(r.Redact)
	for i := range d.draft.rules {
		other := &d.draft.rules[i]
		if other == r {
			break
		}
		if other.Continue && other.mayOverlap(r) {
			hidden = append(hidden, other.Redact...)
		}
	}
	body, _ := json.Marshal(map[string]string{field[strings.LastIndexByte(field, '.')+1:]: "text"}) // strings always encode
	sample := approvals.Call{Method: "POST", Path: pathVariables.ReplaceAllString(r.Match.Path, "x"), Body: body}
	for _, u := range t.http {
		hidden = append(hidden, u.api().Describe(sample, urlpath.Segments(sample.Path), request.Read(sample)).Redact...)
	}
	return display.NewRedaction(hidden).Hides(field)
}

// warnOfSettings warns about the other fields that have no effect.
func (d *decoder) warnOfSettings(r *ruleDraft, t targets) {
	withReceipt := slices.IndexFunc(t.http, func(u Upstream) bool { return u.Receipt })
	if r.Record == RecordAccess && r.Match.Upstream != "" && withReceipt >= 0 {
		d.Warn(r.at, "remove record", "record: access has no effect: upstream %q has receipt: true, which needs a ticket", r.Match.Upstream)
	}
	if r.Action == approvals.ActionDeny && (r.ExpiresIn != defaultExpires || r.ExecuteWithin != defaultExecute) {
		d.Warn(r.at, "remove them", "expires_in and execute_within have no effect in a deny rule")
	}
	if r.BreakGlass != nil && r.BreakGlass.Announce != "" && !d.Service.Slack.Present {
		d.Warn(r.glassAt, `add the section "slack", or remove announce`, "announce has no effect without Slack")
	}
	if r.Announce != "" && !d.Service.Slack.Present {
		d.Warn(r.at, `add the section "slack", or remove announce`, "announce has no effect without Slack")
	}
	if len(t.http) > 0 {
		return
	}
	if r.Preview != nil {
		d.Warn(r.at, "remove preview", "preview has no effect: an upstream with protocol: mcp has no objects to GET")
	}
	if r.Success != nil {
		d.Warn(r.successAt, "remove success", "success has no effect: the result of a tool has no HTTP status")
	}
}

// checkHiddenAmounts refuses a budget that adds up a hidden value. Verifying a budget needs its amounts in plain text.
func (d *decoder) checkHiddenAmounts() {
	for i := range d.draft.rules {
		r := &d.draft.rules[i]
		if r.broken || r.Budget == nil || r.Budget.sum == nil {
			continue
		}
		for j := range i + 1 {
			other := &d.draft.rules[j]
			applies := (other.Continue || other.Budget != nil) && other.mayOverlap(r)
			hidden := slices.IndexFunc(r.Budget.sum.Fields, display.NewRedaction(other.Redact).Hides)
			if hidden >= 0 && len(other.Redact) > 0 && applies {
				d.Problem(r.at, "count calls instead, or do not redact it",
					"the budget adds up %s, which rule %q redacts: a budget stores its amounts unencrypted", r.Budget.sum.Fields[hidden], other.Name)
				break
			}
		}
	}
}
