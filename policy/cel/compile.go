package cel

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"

	"countersign/policy/phrase"
)

const (
	// MaxCondition bounds the text of a condition, in bytes.
	MaxCondition = 2 << 10
	// maxEstimate bounds the estimated cost for lists and strings of typicalSize. Two nested
	// loops pass and three do not.
	maxEstimate = 10_000_000
	typicalSize = 256
	// maxCost bounds the runtime cost of one condition, about 50 ms of CPU. maxCostOfCall bounds
	// all conditions for one call.
	maxCost       = 1_000_000
	maxCostOfCall = 2_000_000
	// maxFaults bounds the problems reported for one condition.
	maxFaults = 5
)

// Condition is a compiled boolean CEL expression. It is safe for concurrent use.
type Condition struct {
	Text    string
	tree    *celast.AST
	program cel.Program
	// Vars are the path variables it names. anyVars is set when it uses vars, and anyPath when it
	// uses vars or path.
	Vars             []varUse
	AnyVars, anyPath bool
	// Headers are the header names it reads. anyHeader is set when it computes a name or uses the
	// whole map.
	Headers   []string
	AnyHeader bool
	// Names are the literals it compares with the name of a caller or a person.
	Names []nameUse
	// Uses holds the variables that it reads, such as "args". Fields are the values that it reads, such as "body.amount".
	Uses   map[string]bool
	Fields []string
	// pathTests are the literals that it compares with the path or with a part of it.
	pathTests []pathTest
	// patterns holds the compiled size of each regular expression.
	patterns map[ref.Val]uint64
	// loopTests are the tests that its loops apply to the names of the form and the query.
	loopTests nameTests
}

// varUse is where a condition names a path variable.
type varUse struct {
	Name      string
	Line, Col int
}

// Fault is a mistake in the text of a condition. Lines count from 1, and columns count characters from 0.
type Fault struct {
	Line, Col     int
	Message, Hint string
	// ReadsResponse means that the text names the response where there is none yet.
	ReadsResponse bool
}

// conditionNames are the variables that a condition can use.
var conditionNames = []string{
	"args", "body", "caller.name", "caller.owners", "form", "form_all", "graphql.fields", "graphql.operation", "headers", "method", "now",
	"on_behalf_of", "path", "query", "query_all", "tool", "vars",
}

// shadowable are the variables that a macro's variable may hide, because released configurations could use their names.
var shadowable = map[string]bool{"args": true, "tool": true, "form": true, "form_all": true, "graphql": true}

// conditions returns the shared CEL environment.
var conditions = sync.OnceValues(func() (*cel.Env, error) {
	text := cel.MapType(cel.StringType, cel.StringType)
	return newEnv(
		cel.Variable("method", cel.StringType),
		cel.Variable("path", cel.StringType),
		cel.Variable("vars", text),
		cel.Variable("query", text),
		cel.Variable("query_all", cel.MapType(cel.StringType, cel.ListType(cel.StringType))),
		cel.Variable("form", text),
		cel.Variable("form_all", cel.MapType(cel.StringType, cel.ListType(cel.StringType))),
		cel.Variable("graphql.operation", cel.StringType),
		cel.Variable("graphql.fields", cel.ListType(cel.StringType)),
		cel.Variable("headers", text),
		cel.Variable("body", cel.DynType),
		cel.Variable("tool", cel.StringType),
		cel.Variable("args", cel.DynType),
		cel.Variable("caller.name", cel.StringType),
		cel.Variable("caller.owners", cel.ListType(cel.StringType)),
		cel.Variable("on_behalf_of", cel.StringType),
		cel.Variable("now", cel.TimestampType),
	)
})

// newEnv returns an environment with some variables, and with the functions that all conditions have.
func newEnv(variables ...cel.EnvOption) (*cel.Env, error) {
	settleOnce()
	return cel.NewEnv(append(variables,
		ext.Strings(),
		mixedArithmetic(),
		cel.EnableErrorOnBadPresenceTest(true),
		cel.CrossTypeNumericComparisons(true),
		cel.DefaultUTCTimeZone(true),
		cel.EnableMacroCallTracking(),
		cel.EagerlyValidateDeclarations(true),
		cel.ASTValidators(cel.ValidateRegexLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateDurationLiterals()),
	)...)
}

var settleOnce = sync.OnceFunc(settle)

// settle gives the library's shared error values a dummy node ID. Otherwise the first failing
// evaluation would write its ID into them, racing with other evaluations.
func settle() {
	types.LabelErrNode(math.MaxInt64, types.NoSuchOverloadErr())
	end := types.Timestamp{Time: time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)}
	types.LabelErrNode(math.MaxInt64, end.Add(types.Duration{Duration: 48 * time.Hour}))
}

// Compile compiles a condition, or returns its faults.
func Compile(text string) (*Condition, []Fault) { return compile(conditions, text, true) }

// compile compiles an expression in an environment. boolean requires that its result is true or false. checks
// make some operations stricter.
func compile(environment func() (*cel.Env, error), text string, boolean bool, checks ...interpreter.InterpretableDecoratorV2) (c *Condition, faults []Fault) {
	defer func() {
		if recover() != nil { // a compiler panic is reported as a fault
			c, faults = nil, []Fault{{Line: 1, Message: "the condition cannot be compiled"}}
		}
	}()
	env, err := environment()
	if err != nil {
		panic(err) // the environment does not depend on input
	}
	tree, issues := compileWithAnySpaces(env, text)
	if issues.Err() != nil {
		return nil, issuesOf(issues, text)
	}
	c = &Condition{Text: text, tree: tree.NativeRep(), loopTests: loopTests(tree.NativeRep().Expr())}
	if faults := c.check(); len(faults) > 0 {
		return nil, faults
	}
	if boolean && !tree.OutputType().IsExactType(cel.BoolType) {
		message := "the condition must be true or false, it is of type " + cel.FormatCELType(tree.OutputType())
		return nil, []Fault{{Line: 1, Message: message, Hint: "compare it with something"}}
	}
	prices := costModel{patterns: c.patterns}
	if estimate, err := env.EstimateCost(tree, prices); err != nil || estimate.Max > maxEstimate {
		return nil, []Fault{{Line: 1, Message: "the condition may cost too much to evaluate", Hint: "use fewer nested loops"}}
	}
	// The library's optimizations stay off: they replace "in" with a lookup that has no cost.
	options := []cel.ProgramOption{matching(), cel.CustomDecoratorV2(strictOperators), cel.CostTracking(prices), cel.CostLimit(maxCost)}
	for _, check := range checks {
		options = append(options, cel.CustomDecoratorV2(check))
	}
	c.program, err = env.Program(tree, options...)
	if err != nil {
		return nil, []Fault{{Line: 1, Message: "the condition cannot be compiled: " + phrase.OneLine(err.Error())}}
	}
	return c, nil
}

// compileWithAnySpaces accepts a no-break space, or any other, between tokens. A space in a string stays as it is, because
// only those that the compiler reports are replaced.
func compileWithAnySpaces(env *cel.Env, text string) (*cel.Ast, *cel.Issues) {
	for {
		tree, issues := env.Compile(text)
		lines := strings.Split(text, "\n")
		for _, e := range issues.Errors() {
			row, column := e.Location.Line()-1, e.Location.Column()
			if row < 0 || row >= len(lines) || column < 0 {
				continue
			}
			if line := []rune(lines[row]); column < len(line) && line[column] > unicode.MaxASCII && unicode.IsSpace(line[column]) {
				line[column] = ' '
				lines[row] = string(line)
			}
		}
		plain := strings.Join(lines, "\n")
		if plain == text {
			return tree, issues
		}
		text = plain
	}
}

// issuesOf converts the compiler's errors to faults.
func issuesOf(issues *cel.Issues, source string) []Fault {
	var out []Fault
	for _, e := range issues.Errors() {
		f := reword(e.Message, source)
		f.Line, f.Col = max(e.Location.Line(), 1), max(e.Location.Column(), 0)
		out = append(out, f)
		if len(out) == maxFaults {
			break
		}
	}
	return out
}

// reword shortens a compiler message and adds a hint.
func reword(message, source string) Fault {
	message = phrase.OneLine(strings.ReplaceAll(message, " (in container '')", ""))
	name, undeclared := strings.CutPrefix(message, "undeclared reference to '")
	name, _, _ = strings.Cut(name, "'")
	unknown := fmt.Sprintf("unknown name %q in the condition", phrase.Shorten(name))
	hasParts := strings.Contains(source, name+".") || strings.Contains(source, name+"[") || strings.Contains(name, ".")
	switch {
	case !undeclared:
		message, _, _ = strings.Cut(message, " expecting {") // dozens of tokens follow
		return Fault{Message: "the condition is not valid: " + message}
	case name == "caller":
		return Fault{Message: "a condition can read only the caller's name and owners", Hint: "write caller.name or caller.owners"}
	case name == "graphql":
		return Fault{Message: "a condition can read only the operation and fields of GraphQL", Hint: "write graphql.operation or graphql.fields"}
	case name == "response" && hasParts, strings.HasPrefix(name, "response."): // the compiler reports some names whole
		const hint = "a summary or a match cannot read the response, because it is evaluated before the call is sent"
		return Fault{Message: unknown, Hint: hint, ReadsResponse: true}
	}
	return Fault{Message: unknown, Hint: unknownNameHint(name, source, hasParts)}
}

// unknownNameHint suggests a known name, and for anything but a function the body's field of that name.
func unknownNameHint(name, source string, hasParts bool) string {
	near := phrase.DidYouMean(name, conditionNames)
	switch {
	case slices.ContainsFunc(conditionNames, func(known string) bool { return strings.Contains(source, name+"."+known+".") }):
		return fmt.Sprintf("leave out %q", phrase.Shorten(name)+".")
	case strings.Contains(source, name+"("), near != "" && hasParts:
		return near
	case near != "":
		return near + " For a field of the body, write body." + phrase.Shorten(name)
	}
	return "for a field of the body, write body." + phrase.Shorten(name)
}

// readsHeader records that the condition reads a header. named is false when the name is not a literal.
func (c *Condition) readsHeader(name string, named bool) {
	if !named {
		c.AnyHeader = true
		return
	}
	c.Headers = append(c.Headers, strings.ToLower(name))
}
