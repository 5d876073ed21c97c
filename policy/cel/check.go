package cel

import (
	"slices"
	"strings"
	"time"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"countersign/policy/phrase"
)

// unavailable lists functions whose work or result can be far larger than their input. The
// cost limit would notice too late.
var unavailable = map[string]bool{
	"format": true, "indexOf": true, "join": true, "lastIndexOf": true, "replace": true, "reverse": true, "strings.quote": true,
}

// zoneFunctions return a part of a timestamp and take an optional time zone.
var zoneFunctions = map[string]bool{
	"getDate": true, "getDayOfMonth": true, "getDayOfWeek": true, "getDayOfYear": true, "getFullYear": true,
	"getHours": true, "getMilliseconds": true, "getMinutes": true, "getMonth": true, "getSeconds": true,
}

// checker finds mistakes that CEL's type checker accepts.
type checker struct {
	*Condition
	faults []Fault
	// looked holds the node IDs of query, form and headers where they are used for a lookup.
	looked map[int64]bool
	// ranges maps the variable of a macro to the expression it iterates over.
	ranges map[string]celast.Expr
}

// check reports what is wrong with a type-checked condition, and notes the path variables.
func (c *Condition) check() []Fault {
	ch := checker{Condition: c, looked: make(map[int64]bool), ranges: make(map[string]celast.Expr)}
	c.Uses = make(map[string]bool)
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(ch.visit))
	slices.SortFunc(ch.faults, func(a, b Fault) int {
		if a.Line != b.Line {
			return a.Line - b.Line
		}
		return a.Col - b.Col
	})
	return ch.faults[:min(len(ch.faults), maxFaults)]
}

func (ch *checker) fault(e celast.Expr, hint, message string) {
	line, col := ch.where(e.ID())
	ch.faults = append(ch.faults, Fault{Line: line, Col: col, Message: message, Hint: hint})
}

// where returns the position of an expression, or of the macro that generated it.
func (c *Condition) where(id int64) (line, col int) {
	at := c.tree.SourceInfo().GetStartLocation(id)
	return max(at.Line(), 1), max(at.Column(), 0)
}

// visit is called for each expression in pre-order.
func (ch *checker) visit(e celast.Expr) {
	if field := fieldPath(e); len(field) > 1 && ch.ranges[field[0]] == nil {
		ch.Fields = append(ch.Fields, strings.Join(field, "."))
	}
	switch e.Kind() {
	case celast.IdentKind:
		ch.ident(e)
	case celast.SelectKind:
		ch.lookup(e.AsSelect().Operand(), e.AsSelect().FieldName(), true)
	case celast.CallKind:
		ch.call(e)
		ch.collectNames(e.AsCall())
		ch.collectPathTests(e.AsCall())
	case celast.ComprehensionKind:
		ch.shadows(e)
		ch.ranges[e.AsComprehension().IterVar()] = e.AsComprehension().IterRange()
		ch.lookup(e.AsComprehension().IterRange(), "", false)
	case celast.MapKind:
		ch.keys(e)
	case celast.UnspecifiedExprKind, celast.LiteralKind, celast.ListKind, celast.StructKind:
	}
}

// keys reports map keys that are not literals. Hashing long keys is not counted as cost.
func (ch *checker) keys(e celast.Expr) {
	for _, entry := range e.AsMap().Entries() {
		if key := entry.AsMapEntry().Key(); key.Kind() != celast.LiteralKind {
			ch.fault(key, "write it out", "the keys of a map must be literals")
		}
	}
}

// shadows reports the variable of a macro that hides one of the names of conditions.
func (ch *checker) shadows(e celast.Expr) {
	for _, name := range []string{e.AsComprehension().IterVar(), e.AsComprehension().IterVar2()} {
		for _, known := range conditionNames {
			if root, _, _ := strings.Cut(known, "."); name == root && !shadowable[name] {
				ch.fault(e, "give the variable another name", "the variable "+quoted(name)+" hides a built-in variable")
				break
			}
		}
	}
}

func (ch *checker) ident(e celast.Expr) {
	if ch.ranges[e.AsIdent()] == nil {
		ch.Uses[e.AsIdent()] = true
	}
	switch name := e.AsIdent(); name {
	case "path":
		ch.anyPath = true
	case "vars":
		ch.AnyVars, ch.anyPath = true, true
	case "query", "form", "headers":
		if !ch.looked[e.ID()] && (!shadowable[name] || ch.ranges[name] == nil) {
			ch.fault(e, "write "+name+`.NAME or `+name+`["name"]`, name+" can only be read by key")
		}
	}
}

// lookup records a lookup in vars, query, form or headers. named is set when the key is a literal.
func (ch *checker) lookup(in celast.Expr, name string, named bool) {
	if in == nil || in.Kind() != celast.IdentKind {
		return
	}
	switch in.AsIdent() {
	case "vars":
		if named {
			line, col := ch.where(in.ID())
			ch.Vars = append(ch.Vars, varUse{Name: name, Line: line, Col: col})
		}
	case "query", "form":
		ch.looked[in.ID()] = true
	case "headers", "response.headers":
		ch.looked[in.ID()] = true
		ch.readsHeader(name, named)
		if named && name != strings.ToLower(name) {
			ch.fault(in, "write "+in.AsIdent()+"["+quoted(strings.ToLower(name))+"]", "header names must be in lower case in a condition")
		}
	}
}

// contains notes the test "key in container".
func (ch *checker) contains(container, key celast.Expr) {
	name, literal := literalText(key)
	if literal && container.Kind() == celast.IdentKind && strings.TrimPrefix(container.AsIdent(), "response.") == "headers" {
		ch.looked[container.ID()] = true
		ch.readsHeader(name, true)
		return
	}
	ch.lookup(container, "", false)
}

func quoted(text string) string { return `"` + phrase.Shorten(text) + `"` }

func (ch *checker) call(e celast.Expr) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	if unavailable[name] {
		ch.fault(e, "", "the function "+name+" is not available in conditions")
	}
	switch {
	case name == operators.Index && len(args) == 2:
		text, literal := literalText(args[1])
		ch.lookup(args[0], text, literal)
	case name == operators.In && len(args) == 2:
		ch.contains(args[1], args[0])
		if args[1].Kind() == celast.ListKind {
			for _, one := range args[1].AsList().Elements() {
				ch.never(args[0], one)
			}
		}
	case name == operators.Equals || name == operators.NotEquals:
		ch.never(args[0], args[1])
		ch.never(args[1], args[0])
	case name == "startsWith" && len(args) == 1:
		ch.never(call.Target(), args[0])
	case name == "size" && len(args) == 1:
		ch.lookup(args[0], "", false)
	case name == "size":
		ch.lookup(call.Target(), "", false)
	case name == "matches" && len(args) > 0:
		ch.pattern(args[len(args)-1])
	case zoneFunctions[name] && len(args) == 1:
		ch.zone(args[0])
	}
}

// never reports a literal that no method, path or GraphQL operation can equal, so that the rule would never match.
func (ch *checker) never(subject, other celast.Expr) {
	text, literal := literalText(other)
	if !literal || text == "" || subject.Kind() != celast.IdentKind {
		return
	}
	switch subject.AsIdent() {
	case "method":
		if capitals := strings.ToUpper(text); text != capitals {
			ch.fault(other, "write "+quoted(capitals), "methods must be in upper case")
		}
	case "graphql.operation":
		if !slices.ContainsFunc([]string{"query", "mutation", "subscription"}, func(op string) bool { return strings.HasPrefix(op, text) }) {
			ch.fault(other, `write "query", "mutation" or "subscription"`, "graphql.operation is the type of the operation, in lower case")
		}
	case "path":
		if !strings.HasPrefix(text, "/") {
			ch.fault(other, "write "+quoted("/"+text), "paths begin with a slash")
		}
	}
}

// pattern records the compiled size of a regular expression.
func (ch *checker) pattern(arg celast.Expr) {
	text, literal := literalText(arg)
	if !literal {
		ch.fault(arg, "write it out", "the pattern of matches must be a literal")
		return
	}
	if ch.patterns == nil {
		ch.patterns = make(map[ref.Val]uint64)
	}
	ch.patterns[types.String(text)] = sizeOf(text)
}

// zone checks a time zone at load time, so that an unknown one does not fail a call.
func (ch *checker) zone(arg celast.Expr) {
	text, literal := literalText(arg)
	if !literal {
		ch.fault(arg, "write it out", "the time zone must be a literal")
		return
	}
	if strings.Contains(text, ":") {
		if _, err := time.Parse("-07:00", text); err != nil {
			ch.fault(arg, `write "+02:00"`, "the time zone is not an offset")
		}
		return
	}
	if _, err := time.LoadLocation(text); err != nil || strings.EqualFold(text, "local") || text == "" {
		ch.fault(arg, `write "Europe/Berlin" or "+02:00"`, "unknown time zone "+quoted(text))
	}
}

func literalText(e celast.Expr) (string, bool) {
	if e.Kind() != celast.LiteralKind {
		return "", false
	}
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}
