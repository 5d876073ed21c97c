package policy

import (
	"cmp"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/text/shorten"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
)

// Limits of an evaluated summary, in characters. A value in the title is short, so that it cannot push the operator's
// words out of sight.
const (
	maxTitle      = 120
	maxTitleValue = 60
	maxFieldValue = 200
)

// Summary is a rule's description of the calls that it matches, as written.
type Summary struct {
	// Title is text with CEL expressions between {{ and }}.
	Title string
	// Fields have a CEL expression as their Value.
	Fields []approvals.SummaryField `json:",omitempty"`

	// texts are the literal parts of the title, one before each expression and one at the end.
	texts         []string
	title, fields []*cel.Expression
}

// Summarize evaluates the summary of the call's exact rule. If the rule has none, it returns the preset's title for
// a call that needs approval, or else the summary of the call's form, or nil. Expressions see the call only after the
// plan's redactions, so a summary cannot reveal a hidden value. If an expression fails, the result has only an Error.
//
// The caller may see the result. It therefore lacks the fields that use the preview, and is nil if the title does; see
// [Config.ReadPreview].
func (c *Config) Summarize(plan approvals.Plan, s approvals.Submission, now time.Time) *approvals.Summary {
	return c.summarize(plan, s, now, nil)
}

// BudgetSummary is [Config.Summarize] for a plan with a budget. If its rule has no summary, it inherits that of next, the plan
// beyond the budget. That summary hides what either plan hides.
func (c *Config) BudgetSummary(budgeted, next approvals.Plan, s approvals.Submission, now time.Time) *approvals.Summary {
	_, hasOwn := c.rules.summaries[exactRuleOf(budgeted)]
	_, inherits := c.rules.summaries[exactRuleOf(next)]
	exposes := next.Sensitive && !budgeted.Sensitive // lists would show the title
	if hasOwn || !inherits || exposes {
		return c.Summarize(budgeted, s, now)
	}
	next.Redact = union(next.Redact, budgeted.Redact)
	out := c.Summarize(next, s, now)
	if out != nil {
		out.Redactions = len(budgeted.Redact) // the ticket gets that plan
	}
	return out
}

// summarize evaluates a summary with a redacted preview, or without one if it is nil.
func (c *Config) summarize(plan approvals.Plan, s approvals.Submission, now time.Time, preview []byte) *approvals.Summary {
	i, ok := c.rules.summaries[exactRuleOf(plan)]
	if !ok {
		return cmp.Or(c.operationSummary(plan, s.Call), c.formSummary(plan, s))
	}
	if preview == nil && anyUsesPreview(c.Rules[i].Summary.title) {
		return nil
	}
	caller, _ := c.Caller(s.Caller)
	q := c.input(caller, s.OnBehalfOf, s.Call, now)
	call, _ := display.NewRedaction(plan.Redact).Call(q.Call)
	u, _ := c.Upstream(s.Call.Upstream)
	path, _ := u.splitPath(s.Call.Path)
	b := summaryBuilder{input: q.Redacted(call), route: &c.rules.paths[i], path: path}
	if b.previewed = preview != nil; b.previewed {
		b.input.SetPreview(preview)
	}
	if err := b.build(c.Rules[i].Summary); err != nil {
		b.out = approvals.Summary{Error: err.Error()}
	}
	b.out.Redactions = len(plan.Redact)
	return &b.out
}

// summaryBuilder evaluates one summary for one call.
type summaryBuilder struct {
	input *cel.Input
	route *urlpath.Template
	path  []string
	out   approvals.Summary
	// previewed is set if the input has a preview.
	previewed bool
}

func (b *summaryBuilder) build(s *Summary) error {
	if err := b.title(s); err != nil {
		return err
	}
	for i, e := range s.fields {
		if !b.previewed && e.UsesPreview() {
			continue
		}
		label := s.Fields[i].Label
		text, err := b.value(e, label, maxFieldValue)
		switch {
		case e.Absent(err):
			text = "(not set)"
		case err != nil:
			return errors.New(e.Explain(err))
		}
		b.out.Fields = append(b.out.Fields, approvals.SummaryField{Label: label, Value: text})
	}
	return nil
}

func (b *summaryBuilder) title(s *Summary) error {
	title := s.texts[0]
	for i, e := range s.title {
		text, err := b.value(e, "", maxTitleValue)
		if err != nil {
			return errors.New(e.Explain(err))
		}
		title += text + s.texts[i+1]
	}
	if utf8.RuneCountInString(title) > maxTitle {
		title, b.out.Shows = shorten.Runes(title, maxTitle), nil
	}
	if b.out.Title = title; strings.TrimSpace(title) == "" {
		return errors.New("the title is empty")
	}
	return nil
}

// value evaluates an expression, and records the number and the fields that its text shows.
func (b *summaryBuilder) value(e *cel.Expression, label string, limit int) (string, error) {
	v, err := e.Format(b.input, b.route, b.path, limit)
	if err != nil {
		return "", err
	}
	if v.Text == `"`+display.Marker+`"` { // a form keeps the quotes
		v.Text = display.Marker
	}
	// A redacted result shows nothing: money() hides its amount even if only the currency is redacted.
	if v.Text != display.Marker {
		b.out.Shows = append(b.out.Shows, v.Shows...)
	}
	if v.Number != "" {
		b.out.Numbers = append(b.out.Numbers, approvals.SummaryNumber{Label: label, Value: v.Number, Currency: v.Currency})
	}
	return v.Text, nil
}
