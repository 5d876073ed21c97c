package yamlfile

import (
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"countersign/policy/phrase"
)

// Warn records a likely mistake that does not stop the configuration from loading. A mistake that would
// let more calls pass is a [Decoder.Problem] instead.
func (d *Decoder) Warn(at Pos, hint, format string, args ...any) {
	d.Warnings = append(d.Warnings, newProblem(at, hint, format, args...))
}

// Advice returns a likely mistake that is no warning, because --strict would then refuse a file that a release accepts.
func Advice(at Pos, hint, format string, args ...any) Problem {
	return newProblem(at, hint, format, args...)
}

const variableHint = "variables and templates are not expanded: fill in the value before loading the file"

// placeholderPattern finds the placeholders of shells, Compose, Kubernetes and template engines. A
// lower-case $name is left alone, because OData paths have them.
var placeholderPattern = regexp.MustCompile(`\$\{[^}]{1,64}\}|\$\(\w{1,64}\)|\$env:\w+|\$[A-Z_][A-Z0-9_]+\b|\{\{[^}]{1,64}\}\}|%[A-Z_]{4,64}%`)

// withExpressions has the fields that may have braces, and that have their own checks.
var withExpressions = []string{"path", "title", "success", "failure", conditionField}

// warnVariable warns about a value that has a placeholder in it. If the value turns out to be
// invalid, the problem's hint names the placeholder instead.
func (d *Decoder) warnVariable(n ast.Node) {
	text, ok := n.(*ast.StringNode)
	if !ok || d.Fixture || slices.Contains(withExpressions, d.Label) || !strings.ContainsAny(text.Value, "${%") {
		return
	}
	if mayBeSecret(d.Label) && !strings.HasPrefix(text.Value, ExecPrefix) {
		return // the match could be part of a secret
	}
	shown, _ := blankPatterns(text.Value, 0)
	if name := placeholderPattern.FindString(shown); name != "" {
		if d.variables == nil {
			d.variables = make(map[Pos]string)
		}
		d.variables[d.At(n)] = phrase.Shorten(name)
		d.Warn(d.At(n), variableHint, "%s has %q in it, which is taken literally", d.Label, phrase.Shorten(name))
	}
}

// WarnCutAtHash warns about an unquoted sentence that YAML ends at a word such as #finance. An
// intended comment has a space after the #, or several before it.
func (d *Decoder) WarnCutAtHash(n ast.Node) {
	tk := n.GetToken()
	if tk.Type != token.StringType || tk.NextType() != token.CommentType || tk.Next.Value == "" || strings.ContainsAny(tk.Next.Value[:1], " #") {
		return
	}
	line, col := d.place(tk.Next).text(), d.Src.commentColumn(tk.Next)
	if before := line[:ByteOffset(line, max(col, 1))]; len(before) > 1 && len(strings.TrimRight(before, " \t")) == len(before)-1 {
		d.Warn(d.At(n), "put the whole text in quotes", "%s is cut at the #, which starts a comment", d.Label)
	}
}
