package cel

import (
	"slices"
	"strings"
	"time"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"countersign/policy/internal/phrase"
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
	k := checker{Condition: c, looked: make(map[int64]bool), ranges: make(map[string]celast.Expr)}
	c.Uses = make(map[string]bool)
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(k.visit))
	slices.SortFunc(k.faults, func(a, b Fault) int {
		if a.Line != b.Line {
			return a.Line - b.Line
		}
		return a.Col - b.Col
	})
	return k.faults[:min(len(k.faults), maxFaults)]
}

func (k *checker) fault(e celast.Expr, hint, message string) {
	line, col := k.where(e.ID())
	k.faults = append(k.faults, Fault{Line: line, Col: col, Message: message, Hint: hint})
}

// where returns the position of an expression, or of the macro that generated it.
func (c *Condition) where(id int64) (line, col int) {
	at := c.tree.SourceInfo().GetStartLocation(id)
	return max(at.Line(), 1), max(at.Column(), 0)
}

// visit is called for each expression in pre-order.
func (k *checker) visit(e celast.Expr) {
	if field := fieldPath(e); len(field) > 1 && k.ranges[field[0]] == nil {
		k.Fields = append(k.Fields, strings.Join(field, "."))
	}
	switch e.Kind() {
	case celast.IdentKind:
		k.ident(e)
	case celast.SelectKind:
		k.lookup(e.AsSelect().Operand(), e.AsSelect().FieldName(), true)
	case celast.CallKind:
		k.call(e)
		k.collectNames(e.AsCall())
		k.collectPathTests(e.AsCall())
	case celast.ComprehensionKind:
		k.shadows(e)
		k.ranges[e.AsComprehension().IterVar()] = e.AsComprehension().IterRange()
		k.lookup(e.AsComprehension().IterRange(), "", false)
	case celast.MapKind:
		k.keys(e)
	case celast.UnspecifiedExprKind, celast.LiteralKind, celast.ListKind, celast.StructKind:
	}
}

// keys reports map keys that are not literals. Hashing long keys is not counted as cost.
func (k *checker) keys(e celast.Expr) {
	for _, entry := range e.AsMap().Entries() {
		if key := entry.AsMapEntry().Key(); key.Kind() != celast.LiteralKind {
			k.fault(key, "write it out", "the keys of a map must be literals")
		}
	}
}

// shadows reports the variable of a macro that hides one of the names of conditions.
func (k *checker) shadows(e celast.Expr) {
	for _, name := range []string{e.AsComprehension().IterVar(), e.AsComprehension().IterVar2()} {
		for _, known := range conditionNames {
			if root, _, _ := strings.Cut(known, "."); name == root && !shadowable[name] {
				k.fault(e, "give the variable another name", "the variable "+quoted(name)+" hides a built-in variable")
				break
			}
		}
	}
}

func (k *checker) ident(e celast.Expr) {
	if k.ranges[e.AsIdent()] == nil {
		k.Uses[e.AsIdent()] = true
	}
	switch name := e.AsIdent(); name {
	case "path":
		k.anyPath = true
	case "vars":
		k.AnyVars, k.anyPath = true, true
	case "query", "form", "headers":
		if !k.looked[e.ID()] && (!shadowable[name] || k.ranges[name] == nil) {
			k.fault(e, "write "+name+`.NAME or `+name+`["name"]`, name+" can only be read by key")
		}
	}
}

// lookup records a lookup in vars, query, form or headers. named is set when the key is a literal.
func (k *checker) lookup(in celast.Expr, name string, named bool) {
	if in == nil || in.Kind() != celast.IdentKind {
		return
	}
	switch in.AsIdent() {
	case "vars":
		if named {
			line, col := k.where(in.ID())
			k.Vars = append(k.Vars, varUse{Name: name, Line: line, Col: col})
		}
	case "query", "form":
		k.looked[in.ID()] = true
	case "headers", "response.headers":
		k.looked[in.ID()] = true
		k.readsHeader(name, named)
		if named && name != strings.ToLower(name) {
			k.fault(in, "write "+in.AsIdent()+"["+quoted(strings.ToLower(name))+"]", "header names must be in lower case in a condition")
		}
	}
}

// contains notes the test "key in container".
func (k *checker) contains(container, key celast.Expr) {
	name, literal := literalText(key)
	if literal && container.Kind() == celast.IdentKind && strings.TrimPrefix(container.AsIdent(), "response.") == "headers" {
		k.looked[container.ID()] = true
		k.readsHeader(name, true)
		return
	}
	k.lookup(container, "", false)
}

func quoted(text string) string { return `"` + phrase.Shorten(text) + `"` }

func (k *checker) call(e celast.Expr) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	if unavailable[name] {
		k.fault(e, "", "the function "+name+" is not available in conditions")
	}
	switch {
	case name == operators.Index && len(args) == 2:
		text, literal := literalText(args[1])
		k.lookup(args[0], text, literal)
	case name == operators.In && len(args) == 2:
		k.contains(args[1], args[0])
		if args[1].Kind() == celast.ListKind {
			for _, one := range args[1].AsList().Elements() {
				k.never(args[0], one)
			}
		}
	case name == operators.Equals || name == operators.NotEquals:
		k.never(args[0], args[1])
		k.never(args[1], args[0])
	case name == "startsWith" && len(args) == 1:
		k.never(call.Target(), args[0])
	case name == "size" && len(args) == 1:
		k.lookup(args[0], "", false)
	case name == "size":
		k.lookup(call.Target(), "", false)
	case name == "matches" && len(args) > 0:
		k.pattern(args[len(args)-1])
	case zoneFunctions[name] && len(args) == 1:
		k.zone(args[0])
	}
}

// never reports a literal that no method, path or GraphQL operation can equal, so that the rule would never match.
func (k *checker) never(subject, other celast.Expr) {
	text, literal := literalText(other)
	if !literal || text == "" || subject.Kind() != celast.IdentKind {
		return
	}
	switch subject.AsIdent() {
	case "method":
		if capitals := strings.ToUpper(text); text != capitals {
			k.fault(other, "write "+quoted(capitals), "methods must be in upper case")
		}
	case "graphql.operation":
		if !slices.ContainsFunc([]string{"query", "mutation", "subscription"}, func(op string) bool { return strings.HasPrefix(op, text) }) {
			k.fault(other, `write "query", "mutation" or "subscription"`, "graphql.operation is the type of the operation, in lower case")
		}
	case "path":
		if !strings.HasPrefix(text, "/") {
			k.fault(other, "write "+quoted("/"+text), "paths begin with a slash")
		}
	}
}

// pattern records the compiled size of a regular expression.
func (k *checker) pattern(arg celast.Expr) {
	text, literal := literalText(arg)
	if !literal {
		k.fault(arg, "write it out", "the pattern of matches must be a literal")
		return
	}
	if k.patterns == nil {
		k.patterns = make(map[ref.Val]uint64)
	}
	k.patterns[types.String(text)] = sizeOf(text)
}

// zone checks a time zone at load time, so that an unknown one does not fail a call.
func (k *checker) zone(arg celast.Expr) {
	text, literal := literalText(arg)
	if !literal {
		k.fault(arg, "write it out", "the time zone must be a literal")
		return
	}
	if strings.Contains(text, ":") {
		if _, err := time.Parse("-07:00", text); err != nil {
			k.fault(arg, `write "+02:00"`, "the time zone is not an offset")
		}
		return
	}
	if _, err := time.LoadLocation(text); err != nil || strings.EqualFold(text, "local") || text == "" {
		k.fault(arg, `write "Europe/Berlin" or "+02:00"`, "unknown time zone "+quoted(text))
	}
}

func literalText(e celast.Expr) (string, bool) {
	if e.Kind() != celast.LiteralKind {
		return "", false
	}
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}
