package cel

import (
	"regexp"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
)

// nameUse is a string literal that a condition compares with the name of a caller or a person.
type nameUse struct {
	Variable string // caller.name, caller.owners or on_behalf_of
	Function string // a string function such as startsWith, or "" for equality
	Text     string
	Line     int
	Col      int
}

// NameTests holds the string functions whose literal argument is checked against known names.
var NameTests = map[string]func(literal string) func(name string) bool{
	overloads.StartsWith: testWith(strings.HasPrefix),
	overloads.EndsWith:   testWith(strings.HasSuffix),
	overloads.Contains:   testWith(strings.Contains),
	overloads.Matches: func(pattern string) func(string) bool {
		compiled, err := regexp.Compile(pattern)
		return func(name string) bool { return err != nil || compiled.MatchString(name) }
	},
}

func testWith(test func(name, literal string) bool) func(string) func(string) bool {
	return func(literal string) func(string) bool {
		return func(name string) bool { return test(name, literal) }
	}
}

// collectNames records the literals that a call compares with a name.
func (ch *checker) collectNames(call celast.CallExpr) { eachTest(call, ch.addNames) }

// eachTest visits the operands of a comparison, both ways, or those of a string function such as startsWith. function
// is "" for a comparison.
func eachTest(call celast.CallExpr, visit func(subject, other celast.Expr, function string)) {
	function, args := call.FunctionName(), call.Args()
	if call.IsMemberFunction() {
		args = append([]celast.Expr{call.Target()}, args...)
	}
	switch {
	case len(args) != 2:
	case isComparison(function) || function == operators.Index:
		visit(args[0], args[1], "")
		visit(args[1], args[0], "")
	case NameTests[function] != nil:
		visit(args[0], args[1], function)
	}
}

func (ch *checker) addNames(subject, other celast.Expr, function string) {
	subject = ch.source(subject)
	if call := subject.AsCall(); call.FunctionName() == operators.Index {
		subject = call.Args()[0]
	}
	variable := subject.AsIdent()
	if variable != "caller.name" && variable != "caller.owners" && variable != "on_behalf_of" {
		return
	}
	for _, e := range ch.choices(other) {
		if text, ok := literalText(e); ok && (text != "" || variable != "on_behalf_of") {
			line, col := ch.where(e.ID())
			ch.Names = append(ch.Names, nameUse{Variable: variable, Function: function, Text: text, Line: line, Col: col})
		}
	}
}

// choices returns an expression, with its elements if it is a list and its keys if it is a map.
func (ch *checker) choices(e celast.Expr) []celast.Expr {
	e = ch.source(e)
	out := append([]celast.Expr{e}, e.AsList().Elements()...)
	for _, entry := range e.AsMap().Entries() {
		out = append(out, entry.AsMapEntry().Key())
	}
	return out
}

// source returns the expression that a macro variable iterates over, or e itself.
func (ch *checker) source(e celast.Expr) celast.Expr {
	if over, ok := ch.ranges[e.AsIdent()]; ok {
		return over
	}
	return e
}
