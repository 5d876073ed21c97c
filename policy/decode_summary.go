package policy

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const (
	maxSummaryFields = 10
	maxSummaryLabel  = 40 // characters
)

// placeholder matches what other template languages expand, and a field of the call outside {{ }}.
var placeholder = regexp.MustCompile(`[$#%]?\{[^{}]*[\w)][^{}]*\}|\}\}|\$\([\w.]+\)|\$?\b(body|args|vars|form|query|headers|preview)\.[a-zA-Z_][\w.]*`)

// summaryDecoder decodes the summary and the report of one rule.
type summaryDecoder struct {
	decoder *decoder
	out     *Summary
	// vars are the path variables that the expressions name.
	vars []yamlfile.Word
}

func (d *summaryDecoder) decode(n ast.Node) {
	d.out = &Summary{}
	d.decoder.Object(n, "summary", yamlfile.Fields{"title": d.title, "fields": d.fields}, "title")
}

// finish checks the path variables, which are known only once the whole rule is read, and returns the summary.
func (d *summaryDecoder) finish(r *ruleDraft) *Summary {
	if r.path.Text != "" && !r.route.IsSet {
		return d.out // the path is invalid
	}
	known := r.route.Variables()
	for _, use := range d.vars {
		if !slices.Contains(known, use.Text) {
			d.decoder.Problem(use.At, phrase.DidYouMean(use.Text, known), "the rule's path has no variable %q", phrase.Shorten(use.Text))
		}
	}
	return d.out
}

// source returns the text of a title or an expression.
func (d *summaryDecoder) source(n ast.Node) (string, bool) {
	text, ok := d.decoder.TextOf(n)
	switch {
	case !ok:
	case strings.TrimSpace(text) == "":
		d.decoder.Problem(d.decoder.At(n), "", "%s is empty", d.decoder.Label)
	case len(text) > cel.MaxCondition:
		d.decoder.Problem(d.decoder.At(n), "", "%s is longer than %s", d.decoder.Label, yamlfile.FormatSize(cel.MaxCondition))
	default:
		d.decoder.WarnCutAtHash(n)
		return text, true
	}
	return "", false
}

func (d *summaryDecoder) title(n ast.Node) {
	if m, ok := n.(*ast.MappingNode); ok && m.IsFlowStyle {
		d.decoder.Problem(d.decoder.At(n), "put the title in quotes", "YAML reads a title that begins with { as a mapping")
		return
	}
	text, ok := d.source(n)
	if !ok {
		return
	}
	d.out.Title = text
	t := d.template(n, text, "the title", cel.CompileExpression, func(literal string, start func(offset int) yamlfile.Pos) {
		if m := placeholder.FindStringIndex(literal); m != nil {
			d.decoder.Warn(start(m[0]), "put an expression between {{ and }}, as in {{ body.amount }}",
				"the title has %q in it, which is shown as it is", phrase.Shorten(literal[m[0]:m[1]]))
		}
	})
	d.out.title = t.expressions
	for _, literal := range t.literals {
		d.out.texts = append(d.out.texts, strings.ReplaceAll(literal, "\n", " "))
	}
	if utf8.RuneCountInString(strings.Join(d.out.texts, "")) > maxTitle {
		d.decoder.Problem(d.decoder.At(n), "move details to fields", "the title has more than %d characters besides its expressions", maxTitle)
	}
}

// template splits a text into its literals and its compiled expressions. what names the text in a problem. check, if not
// nil, gets each literal and a way to locate its bytes.
func (d *summaryDecoder) template(n ast.Node, text, what string, compile func(string) (*cel.Expression, []cel.Fault),
	check func(literal string, start func(offset int) yamlfile.Pos),
) (t textTemplate) {
	place := d.decoder.Locate(n, text)
	for at := 0; ; {
		literal, rest, found := strings.Cut(text[at:], "{{")
		t.literals = append(t.literals, literal)
		if check != nil {
			check(literal, func(offset int) yamlfile.Pos { return positionIn(place, text[:at+offset], 1, 0) })
		}
		if !found {
			return t
		}
		at = len(text) - len(rest)
		end := indexOutsideLiterals(rest, func(s string) bool { return strings.HasPrefix(s, "}}") })
		if end < 0 {
			d.decoder.Problem(positionIn(place, text[:at-2], 1, 0), "close it with }}", "%s has an unclosed {{", what)
			return t
		}
		t.expressions = append(t.expressions, d.compiled(compile, place, text[:at], rest[:end]))
		at += end + 2
	}
}

func (d *summaryDecoder) fields(n ast.Node) {
	d.decoder.Mapping(n, func(label string, at yamlfile.Pos, value ast.Node) {
		if strings.TrimSpace(label) == "" || utf8.RuneCountInString(label) > maxSummaryLabel || strings.ContainsFunc(label, unicode.IsControl) {
			d.decoder.Problem(at, "", "a label is one line of 1 to %d characters", maxSummaryLabel)
			return
		}
		d.decoder.Label = "the field " + label
		text, ok := d.source(value)
		if !ok {
			return
		}
		if strings.HasPrefix(text, "{{") {
			d.decoder.Problem(d.decoder.At(value), "remove {{ and }}", "the value of a field is an expression, not a template")
			return
		}
		d.out.Fields = append(d.out.Fields, approvals.SummaryField{Label: label, Value: text})
		d.out.fields = append(d.out.fields, d.expression(d.decoder.Locate(value, text), "", text))
	})
	if len(d.out.Fields) > maxSummaryFields {
		d.decoder.Problem(d.decoder.At(n), "", "the summary has %d fields, at most %d are allowed", len(d.out.Fields), maxSummaryFields)
	}
}

// expression compiles the text that follows before in a YAML string. It returns nil if it reports a problem.
func (d *summaryDecoder) expression(place yamlfile.StringPos, before, text string) *cel.Expression {
	return d.compiled(cel.CompileExpression, place, before, text)
}

// compiled is [summaryDecoder.expression] with another compiler.
func (d *summaryDecoder) compiled(compile func(string) (*cel.Expression, []cel.Fault), place yamlfile.StringPos, before, text string) *cel.Expression {
	if strings.TrimSpace(text) == "" {
		d.decoder.Problem(positionIn(place, before, 1, 0), "", "there is no expression between {{ and }}")
		return nil
	}
	e, faults := compile(text)
	for _, f := range faults {
		d.decoder.Problem(positionIn(place, before, f.Line, f.Col), f.Hint, "%s", f.Message)
	}
	if e != nil {
		for _, f := range e.Doubts {
			d.decoder.Warn(positionIn(place, before, f.Line, f.Col), f.Hint, "%s", f.Message)
		}
		for _, use := range e.Vars {
			d.vars = append(d.vars, yamlfile.Word{Text: use.Name, At: positionIn(place, before, use.Line, use.Col)})
		}
	}
	return e
}

// positionIn locates a line and column of the text that follows before in a YAML string.
func positionIn(place yamlfile.StringPos, before string, line, col int) yamlfile.Pos {
	if line == 1 {
		col += utf8.RuneCountInString(before[strings.LastIndex(before, "\n")+1:])
	}
	return place.Pos(line+strings.Count(before, "\n"), col)
}
