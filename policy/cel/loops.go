package cel

import (
	"regexp"
	"slices"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"countersign/internal/call/request"
)

// A lookup such as form["price"] fails if the call has another spelling of the name. A loop sees the names as they are
// written, so it fails too if one of its tests misses such a spelling.

// nameTests holds tests of names, by "form" and "query".
type nameTests map[string][]request.NameTest

// loopTests returns the tests that a condition's loops apply to names.
func loopTests(root celast.Expr) nameTests {
	out := make(nameTests)
	celast.PreOrderVisit(root, celast.NewExprVisitor(func(e celast.Expr) {
		source := loopSource(e)
		if e.Kind() != celast.ComprehensionKind || source != "form" && source != "query" {
			return
		}
		loop := e.AsComprehension()
		celast.PreOrderVisit(loop.LoopStep(), celast.NewExprVisitor(func(step celast.Expr) {
			if test := nameTest(step, loop.IterVar()); len(test.Texts) > 0 {
				out[source] = append(out[source], test)
			}
		}))
	}))
	return out
}

// loopSource returns the variable that a loop or a chain of loops starts from, without "_all".
func loopSource(e celast.Expr) string {
	for e.Kind() == celast.ComprehensionKind {
		e = e.AsComprehension().IterRange()
	}
	return strings.TrimSuffix(e.AsIdent(), "_all")
}

func sameName(name, text string) bool { return name == text }

var nameComparisons = map[string]func(name, text string) bool{
	operators.Equals: sameName, operators.NotEquals: sameName, operators.In: sameName,
	"startsWith": strings.HasPrefix, "endsWith": strings.HasSuffix, "contains": strings.Contains,
}

// nameTest returns the test of an expression that compares a variable with literals. Any other has no texts.
func nameTest(e celast.Expr, variable string) request.NameTest {
	call := e.AsCall()
	args := call.Args()
	if call.IsMemberFunction() {
		args = append([]celast.Expr{call.Target()}, args...)
	}
	if len(args) != 2 {
		return request.NameTest{}
	}
	subject, other := args[0], args[1]
	if subject.Kind() == celast.LiteralKind && !call.IsMemberFunction() {
		subject, other = other, subject
	}
	for subject.AsCall().IsMemberFunction() { // such as k.lowerAscii()
		subject = subject.AsCall().Target()
	}
	texts := stringLiterals(other)
	switch match := nameComparisons[call.FunctionName()]; {
	case subject.AsIdent() != variable:
	case match != nil:
		return request.NameTest{Texts: texts, Match: match}
	case call.FunctionName() == "matches" && len(texts) == 1:
		if pattern, err := regexp.Compile(texts[0]); err == nil {
			return request.NameTest{Texts: []string{""}, Match: func(name, _ string) bool { return pattern.MatchString(name) }}
		}
	}
	return request.NameTest{}
}

// stringLiterals returns a literal string, or those in a list.
func stringLiterals(e celast.Expr) (out []string) {
	for _, item := range append([]celast.Expr{e}, e.AsList().Elements()...) {
		if text, ok := item.AsLiteral().(types.String); ok {
			out = append(out, string(text))
		}
	}
	return out
}

// loopMisses reports whether a loop of the running condition misses one of the names of the form or the query.
func (in *Input) loopMisses(source string, names []string) bool {
	tests := in.loopTests[source]
	if len(tests) == 0 {
		return false
	}
	misses, known := in.missed[source]
	if !known {
		misses = slices.ContainsFunc(names, func(name string) bool {
			return slices.ContainsFunc(tests, func(t request.NameTest) bool { return t.Misses(name) })
		})
		if in.missed == nil {
			in.missed = make(map[string]bool)
		}
		in.missed[source] = misses
	}
	return misses
}

// parameters marks a map as the form or the query, for [Input.loopMisses].
func parameters(source string, value any) any {
	if l, ok := value.(*lookup); ok {
		l.source = source
	}
	return value
}
