package cel

import (
	"errors"
	"math"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"countersign/internal/call/request"
	"countersign/policy/phrase"
)

// fieldErrors are the input errors that concern one field, which the message then names.
var fieldErrors = []inputError{
	errNoField, errNumberRange, errMixedTypes, request.ErrRepeated, request.ErrSpelling, request.ErrSurrogate,
	request.ErrInForm, request.ErrInBody, request.ErrInQuery,
}

// classes translate the library's errors, matched by a substring. The library's message is
// never shown because it may quote the call.
var classes = []struct{ part, words string }{
	{"RFC 3339", "a value cannot be converted"},
	{"no such key", "there is no such field"},
	{"index '", "there is no such element"},
	{"index out of", "there is no such element"},
	{"no such overload", "a value is not of the type that the condition expects"},
	{"unsupported index type", "a value is not of the type that the condition expects"},
	{"expected iterable", "a value is not of the type that the condition expects"},
	{"division by zero", "it divides by zero"},
	{"modulus by zero", "it divides by zero"},
	{"overflow", "a number or time is out of range"},
	{"out of range", "a number or time is out of range"},
	{"conver", "a value cannot be converted"},
}

// Describe explains an evaluation error without quoting the call.
func (c *Condition) Describe(err error) string {
	part, words := c.SplitError(err)
	if part == "" {
		return words
	}
	return part + ": " + words
}

// SplitError returns the failing part of the condition, "" if unknown, and what is wrong with it.
func (c *Condition) SplitError(err error) (part, words string) {
	var input inputError
	var cancelled interpreter.EvalCancelledError
	var null nullError
	switch {
	case errors.As(err, &null):
		return null.field, null.Error()
	case errors.As(err, &cancelled):
		return "", string(errTooCostly)
	case errors.As(err, &input) && slices.Contains(fieldErrors, input):
		return c.part(err), string(input)
	case errors.As(err, &input):
		return "", string(input)
	}
	text := err.Error()
	for _, class := range classes {
		if strings.Contains(text, class.part) {
			return c.part(err), class.words
		}
	}
	return "", "a value is not what the condition expects"
}

// part returns the field lookup that an error comes from, or "".
func (c *Condition) part(err error) string {
	var located *types.Err
	if !errors.As(err, &located) || located.NodeID() == math.MaxInt64 {
		return ""
	}
	var found celast.Expr
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(func(e celast.Expr) {
		if e.ID() == located.NodeID() {
			found = comparedField(e)
		}
	}))
	if found == nil {
		return ""
	}
	text, err := cel.ExprToString(found, c.tree.SourceInfo())
	if err != nil {
		return ""
	}
	return phrase.Shorten(text)
}

// comparedField returns e if it is a field lookup, the first field lookup that it compares, or nil.
// Callers see the result, so it never includes the value that the policy compares with.
func comparedField(e celast.Expr) celast.Expr {
	candidates := []celast.Expr{e}
	if call := e.AsCall(); isComparison(call.FunctionName()) {
		candidates = call.Args()
	}
	for _, c := range candidates {
		if c.Kind() == celast.SelectKind || c.AsCall().FunctionName() == operators.Index {
			return c
		}
	}
	return nil
}
