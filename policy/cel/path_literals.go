package cel

import (
	"regexp"
	"slices"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/overloads"

	"countersign/policy/urlpath"
)

// pathTest compares a literal with the path or with a part of it.
type pathTest struct {
	// subject is ["path"] or ["vars", NAME]. It is nil for a value that is computed from them, such as a segment.
	subject []string
	text    string
	passes  func(value string) bool
	// atEnd is set if the literal must end the value.
	atEnd bool
}

// collectPathTests records the literals that a call compares with the path.
func (ch *checker) collectPathTests(call celast.CallExpr) {
	eachTest(call, func(subject, other celast.Expr, function string) {
		if !ch.readsPath(subject) {
			return
		}
		for _, e := range ch.choices(other) {
			text, literal := literalText(e)
			if !literal {
				continue
			}
			t := pathTest{subject: fieldPath(subject), text: text, passes: func(value string) bool { return value == text }}
			if function != "" {
				t.passes = NameTests[function](text)
			}
			t.atEnd = function == "" || function == overloads.EndsWith
			ch.pathTests = append(ch.pathTests, t)
		}
	})
}

// readsPath reports whether an expression depends on path or vars.
func (ch *checker) readsPath(e celast.Expr) (found bool) {
	celast.PreOrderVisit(ch.source(e), celast.NewExprVisitor(func(part celast.Expr) {
		found = found || part.AsIdent() == "path" || part.AsIdent() == "vars"
	}))
	return found
}

// TestsPath reports whether the condition compares the path or a part of it with a literal.
func (c *Condition) TestsPath() bool { return len(c.pathTests) > 0 }

// count returns how many of the test's values pass it.
func (t pathTest) count(route *urlpath.Template, path []string) (n int) {
	values := []string{"/" + urlpath.Join(path)}
	switch {
	case len(t.subject) == 2 && t.subject[0] == "vars":
		values = []string{route.Values(path)[t.subject[1]]}
	case !slices.Equal(t.subject, []string{"path"}):
		values = append(values, path...)
		for _, value := range route.Values(path) {
			values = append(values, value)
		}
	}
	for _, value := range values {
		if t.passes(value) {
			n++
		}
	}
	return n
}

// respell returns a spelling of a path that passes the test where the path does not, or nil.
func (t pathTest) respell(route *urlpath.Template, path []string) []string {
	before := t.count(route, path)
	for _, spelled := range urlpath.Toward(path, t.text) {
		// As with a template, /admin is not below /admin/.
		if (t.atEnd || len(spelled) == len(path)) && t.count(route, spelled) > before {
			return spelled
		}
	}
	if t.subject == nil { // a computed value cannot be counted
		return urlpath.Recase(path, t.text)
	}
	return nil
}

// losesLiteral reports whether a spelling fails a test that the written path passes. In vars.name != "Scratch", the
// operator has exempted that very spelling, so its lower case must not match.
func (c *Condition) losesLiteral(route *urlpath.Template, written, spelled []string) bool {
	written = written[:min(len(written), len(spelled))] // a trailing slash exempts nothing
	return len(written) > 0 && slices.ContainsFunc(c.pathTests, func(t pathTest) bool {
		return t.count(route, spelled) == 0 && t.count(route, written) > 0
	})
}

// SeeksQueryInPath reports whether the condition looks for a text such as ?force=true in the path.
func (c *Condition) SeeksQueryInPath() bool {
	return slices.ContainsFunc(c.pathTests, func(t pathTest) bool { return queryText.MatchString(t.text) })
}

// queryText does not match the (?i) or the s? of a regular expression.
var queryText = regexp.MustCompile(`\?[\w-]+=`)

// EvalLoosely is [Condition.Eval] that also tries the spellings of the path that a template would match, and returns the
// one that matched. It tries only those that equal a literal of the condition. Any other spelling would make a test such
// as !path.endsWith(".json") true for every call.
func (c *Condition) EvalLoosely(in *Input, rule int, route *urlpath.Template, path []string) (spelled []string, yes bool, err error) {
	if c.losesLiteral(route, in.Written, path) {
		return path, false, nil
	}
	spellings, forAll := [][]string{path}, path
	add := func(s []string) {
		if s != nil && !slices.ContainsFunc(spellings, func(known []string) bool { return slices.Equal(known, s) }) {
			spellings = append(spellings, s)
		}
	}
	for _, t := range c.pathTests {
		alone := t.respell(route, path)
		if alone == nil {
			continue
		}
		add(alone)
		if both := t.respell(route, forAll); both != nil {
			forAll = both
			add(both)
		}
	}
	for _, s := range spellings {
		if yes, err = c.Eval(in, rule, route, s); yes || err != nil {
			return s, yes, err
		}
	}
	return path, false, nil
}
