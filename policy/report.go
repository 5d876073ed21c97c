package policy

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/display"
	"countersign/internal/call/resultbody"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

const (
	maxReportValues = 10
	// These limits count characters.
	maxReportName, maxReportValue = 40, 200
)

// WithReports sets the Report and the ResponseReport of each plan that a submit may get: its own plan, and those of the budgets before it. A plan
// has the report of its exact rule. A budget rule without one has that of the rule which decides beyond the budget.
//
// A report can be neither edited nor shredded, so a value that any of the plans hides is null in all of them.
func (c *Config) WithReports(plan approvals.Plan, budgeted []approvals.Plan, s approvals.Submission, now time.Time) (approvals.Plan, []approvals.Plan) {
	redact := plan.Redact
	for _, p := range budgeted {
		redact = union(redact, p.Redact)
	}
	plan.Report, plan.ResponseReport = c.report(exactRuleOf(plan), redact, s, now)
	budgeted = slices.Clone(budgeted)
	for i := range budgeted {
		p := &budgeted[i]
		p.Report, p.ResponseReport = c.report(exactRuleOf(*p), redact, s, now)
		if p.Report == nil && p.ResponseReport == nil {
			p.Report, p.ResponseReport = plan.Report, plan.ResponseReport
		}
	}
	return plan, budgeted
}

// report evaluates a rule's report, and returns the expressions that must wait for the response. Each map is nil if it would
// be empty. The expressions see the call only after its redactions.
func (c *Config) report(rule string, redact []string, s approvals.Submission, now time.Time) (values map[string]any, later map[string]string) {
	i, ok := c.rules.reports[rule]
	if !ok {
		return nil, nil
	}
	caller, _ := c.Caller(s.Caller)
	hidden := display.NewRedaction(redact)
	q := c.input(caller, s.OnBehalfOf, s.Call, now)
	call, _ := hidden.Call(q.Call)
	u, _ := c.Upstream(s.Call.Upstream)
	path, _ := u.splitPath(s.Call.Path)
	q = q.Redacted(call)
	for _, name := range slices.Sorted(maps.Keys(c.Rules[i].report)) { // in order, because they share a limit on their cost
		if e := c.Rules[i].report[name]; e.OfResponse {
			later = withEntry(later, name, e.Text)
		} else {
			values = withEntry(values, name, reportValue(e, hidden, q, &c.rules.paths[i], path))
		}
	}
	return values, later
}

// ResponseValues evaluates the ResponseReport of a ticket, and leaves out the nulls. It hides what any plan hides that the
// call could get today, as [Config.WithReports] does. A guarded response gives no value.
func (c *Config) ResponseValues(t approvals.Ticket, r approvals.Result) (values map[string]any) {
	if len(t.Plan.ResponseReport) == 0 || c.guardsResult(t.Plan, t.Call) {
		return nil
	}
	caller, _ := c.Caller(t.Caller)
	today := c.WithRedactions(c.planAt(caller, t.OnBehalfOf, t.Call, t.CreatedAt, t.NotBefore), caller, t.Call)
	redact := t.Plan.Redact
	for _, p := range append(c.BudgetPlans(caller, t.OnBehalfOf, t.Call, t.CreatedAt, t.NotBefore), today) {
		if p.Sensitive {
			return nil
		}
		redact = union(redact, p.Redact)
	}
	text, isText := resultbody.Text(r)
	u, _ := c.Upstream(t.Call.Upstream)
	hidden := display.NewRedaction(slices.Concat(redact, u.api().PreviewSecrets(urlpath.Segments(t.Call.Path), text)))
	body, readable := hidden.OfResponse().Preview(text)
	r.Body, r.Truncated = body, r.Truncated || !isText || !readable
	r.Headers = reportedHeaders(r.Headers)
	q := cel.ResponseInput(r, c.operation(t.Call))
	for _, name := range slices.Sorted(maps.Keys(t.Plan.ResponseReport)) {
		e, _ := cel.CompileScalar(t.Plan.ResponseReport[name])
		if e == nil || !e.OfResponse {
			continue
		}
		value := reportValue(e, hidden, q, nil, nil)
		if text, isText := value.(string); isText && len(t.Plan.Redact) > 0 { // an error message can quote a secret
			_, secrets := display.ForMessage(t)
			value = secrets.ForRequester().Scrub(text)
		}
		if value != nil {
			values = withEntry(values, name, value)
		}
	}
	return values
}

// reportedHeaders returns only the Location, without its query, fragment and user, which can hold tokens.
func reportedHeaders(headers []approvals.Header) (out []approvals.Header) {
	for _, h := range headers {
		if !strings.EqualFold(h.Name, "Location") {
			continue
		}
		u, err := url.Parse(h.Value)
		if err != nil {
			continue
		}
		u.User, u.RawQuery, u.ForceQuery, u.Fragment = nil, "", false, ""
		out = append(out, approvals.Header{Name: h.Name, Value: u.String()})
	}
	return out
}

// reportValue evaluates an expression on a redacted input, or returns nil.
func reportValue(e *cel.Expression, hidden display.Redaction, q *cel.Input, route *urlpath.Template, path []string) any {
	if slices.ContainsFunc(e.Fields, hidden.Hides) { // the result would be about the marker, and not about the call
		return nil
	}
	if value := e.Scalar(q, route, path); recordable(value) {
		return value
	}
	return nil
}

// withEntry sets an entry of a map that may be nil.
func withEntry[V any](m map[string]V, name string, value V) map[string]V {
	if m == nil {
		m = make(map[string]V)
	}
	m[name] = value
	return m
}

// FoundValues checks the values that an operator gives with a finding on a ticket.
func (*Config) FoundValues(t approvals.Ticket, given map[string]string) (values map[string]any, _ error) {
	refuse := func(format string, args ...any) (map[string]any, error) {
		return nil, &approvals.Error{Code: approvals.CodeInvalid, Message: fmt.Sprintf(format, args...)}
	}
	names := slices.Sorted(maps.Keys(t.Plan.ResponseReport))
	for _, name := range slices.Sorted(maps.Keys(given)) {
		text := strings.TrimSpace(given[name])
		switch {
		case len(names) == 0:
			return refuse("this ticket's report has no value from the response, so leave out the report")
		case !slices.Contains(names, name):
			return refuse("%q is not a value from the response; this ticket's report has %s", phrase.Shorten(name), strings.Join(names, ", "))
		case text == "":
			return refuse("the value for %s is empty", name)
		case !recordable(text), strings.ContainsFunc(text, unicode.IsControl):
			return refuse("the value for %s must be one line of at most %d characters", name, maxReportValue)
		}
		values = withEntry[any](values, name, text)
	}
	return values, nil
}

// recordable reports whether a value can be stored as it is. A text is never cut, because the record would then be false.
func recordable(value any) bool {
	text, _ := value.(string)
	storable := utf8.ValidString(text) && !strings.ContainsRune(text, 0)
	return storable && utf8.RuneCountInString(text) <= maxReportValue && !strings.Contains(text, display.Marker)
}

// report decodes a rule's report. Its expressions are those of a summary, or read the response.
func (d *summaryDecoder) report(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		r.reportAt = d.decoder.At(n)
		r.Report, r.report = make(map[string]string), make(map[string]*cel.Expression)
		d.decoder.Mapping(n, func(name string, at yamlfile.Pos, value ast.Node) {
			if strings.TrimSpace(name) == "" || utf8.RuneCountInString(name) > maxReportName || strings.ContainsFunc(name, unicode.IsControl) {
				d.decoder.Problem(at, "", "a name in a report is one line of 1 to %d characters", maxReportName)
				return
			}
			d.decoder.Label = "the value " + name
			text, ok := d.source(value)
			if !ok {
				return
			}
			if strings.HasPrefix(text, "{{") {
				d.decoder.Problem(d.decoder.At(value), "remove {{ and }}", "a value in a report is an expression, not a template")
				return
			}
			r.Report[name], r.report[name] = text, d.compiled(cel.CompileScalar, d.decoder.Locate(value, text), "", text)
		})
		if len(r.Report) > maxReportValues {
			d.decoder.Problem(d.decoder.At(n), "", "the report has %d values, at most %d are allowed", len(r.Report), maxReportValues)
		}
	}
}

// warnOfReport warns about each value of a report that is always null, because it reads a hidden field or a sensitive response.
func (d *decoder) warnOfReport(r *ruleDraft, t targets) {
	for _, name := range slices.Sorted(maps.Keys(r.report)) {
		fields := r.report[name].Fields
		if r.Sensitive && r.report[name].OfResponse {
			d.Warn(r.reportAt, "remove it, or remove sensitive", "%s in the report is null, because the response is sensitive", name)
			continue
		}
		if at := slices.IndexFunc(fields, func(field string) bool { return d.mayHide(r, t, field) }); at >= 0 {
			d.Warn(r.reportAt, "report another field", "%s in the report is null, because %s is hidden", name, fields[at])
		}
	}
}

// ReportFinding adds ticket.checked to a transition with a finding that changes took_effect. A mere confirmation gets it only
// if the ticket's caller has callbacks.findings, because a receiver might act on it again.
func (c *Config) ReportFinding(t approvals.Ticket, tr approvals.Transition, by approvals.Actor, now time.Time) approvals.Transition {
	if caller, _ := c.Caller(t.Caller); caller.CallbackFindings || story.Corrects(t, tr.Finding) {
		return tr.WithFindingCallback(t, by, now)
	}
	return tr
}
