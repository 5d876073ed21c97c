package policy

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/yamlfile"
)

const (
	maxReportValues = 10
	// These limits count characters.
	maxReportName, maxReportValue = 40, 200
)

// WithReports sets the Report of each plan that a submit may get: its own plan, and those of the budgets before it. A plan
// has the report of its exact rule. A budget rule without one has that of the rule which decides beyond the budget.
//
// A report can be neither edited nor shredded, so a value that any of the plans hides is null in all of them.
func (c *Config) WithReports(plan approvals.Plan, budgeted []approvals.Plan, s approvals.Submission, now time.Time) (approvals.Plan, []approvals.Plan) {
	redact := plan.Redact
	for _, p := range budgeted {
		redact = union(redact, p.Redact)
	}
	plan.Report = c.report(exactRuleOf(plan), redact, s, now)
	budgeted = slices.Clone(budgeted)
	for i := range budgeted {
		budgeted[i].Report = c.report(exactRuleOf(budgeted[i]), redact, s, now)
		if budgeted[i].Report == nil {
			budgeted[i].Report = plan.Report
		}
	}
	return plan, budgeted
}

// report evaluates a rule's report, or returns nil if it has none. The expressions see the call only after its redactions.
func (c *Config) report(rule string, redact []string, s approvals.Submission, now time.Time) map[string]any {
	i, ok := c.rules.reports[rule]
	if !ok {
		return nil
	}
	caller, _ := c.Caller(s.Caller)
	hidden := display.NewRedaction(redact)
	q := c.input(caller, s.OnBehalfOf, s.Call, now)
	call, _ := hidden.Call(q.Call)
	u, _ := c.Upstream(s.Call.Upstream)
	path, _ := u.splitPath(s.Call.Path)
	q = q.Redacted(call)
	out := make(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(c.Rules[i].report)) { // in order, because they share a limit on their cost
		e := c.Rules[i].report[name]
		out[name] = nil
		if slices.ContainsFunc(e.Fields, hidden.Hides) { // the result would be about the marker, and not about the call
			continue
		}
		if value := e.Scalar(q, &c.rules.paths[i], path); recordable(value) {
			out[name] = value
		}
	}
	return out
}

// recordable reports whether a value can be stored as it is. A text is never cut, because the record would then be false.
func recordable(value any) bool {
	text, _ := value.(string)
	storable := utf8.ValidString(text) && !strings.ContainsRune(text, 0)
	return storable && utf8.RuneCountInString(text) <= maxReportValue && !strings.Contains(text, display.Marker)
}

// report decodes a rule's report. Its expressions are those of a summary.
func (d *summaryDecoder) report(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		r.reportAt = d.At(n)
		r.Report, r.report = make(map[string]string), make(map[string]*cel.Expression)
		d.Mapping(n, func(name string, at yamlfile.Pos, value ast.Node) {
			if strings.TrimSpace(name) == "" || utf8.RuneCountInString(name) > maxReportName || strings.ContainsFunc(name, unicode.IsControl) {
				d.Problem(at, "", "a name in a report is one line of 1 to %d characters", maxReportName)
				return
			}
			d.Label = "the value " + name
			text, ok := d.source(value)
			if !ok {
				return
			}
			if strings.HasPrefix(text, "{{") {
				d.Problem(d.At(value), "remove {{ and }}", "a value in a report is an expression, not a template")
				return
			}
			r.Report[name], r.report[name] = text, d.compiled(cel.CompileScalar, d.Locate(value, text), "", text)
		})
		if len(r.Report) > maxReportValues {
			d.Problem(d.At(n), "", "the report has %d values, at most %d are allowed", len(r.Report), maxReportValues)
		}
	}
}

// warnOfReport warns about each value of a report that is always null, because it reads a hidden field.
func (d *decoder) warnOfReport(r *ruleDraft, t targets) {
	for _, name := range slices.Sorted(maps.Keys(r.report)) {
		fields := r.report[name].Fields
		if at := slices.IndexFunc(fields, func(field string) bool { return d.mayHide(r, t, field) }); at >= 0 {
			d.Warn(r.reportAt, "report another field", "%s in the report is null, because %s is hidden", name, fields[at])
		}
	}
}
