package cel

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"

	"countersign/internal/lru"
	"countersign/policy/urlpath"
)

const reportable = "a value from the response can read only response.status, response.body and response.headers.location"

// otherName matches what people write in place of "response.".
var otherName = regexp.MustCompile(`(?:^|[^\w.])((?:result|res|resp|reply)\.)`)

// responseScalars has the compiled expressions on a response by their text, because a ticket's plan outlives its configuration.
var responseScalars = lru.New[string, *Expression](1024)

// CompileScalar compiles an expression of a report, or returns its faults. It reads either the call or the response.
func CompileScalar(text string) (*Expression, []Fault) {
	if e, known := responseScalars.Get(text); known {
		return e, nil
	}
	e, faults := compileScalar(summaries, text)
	if !slices.ContainsFunc(faults, func(f Fault) bool { return f.ReadsResponse }) {
		if other := otherName.FindStringSubmatch(text); other != nil {
			faults = withNameHint(faults, fmt.Sprintf(`write "response." in place of %q`, other[1]))
		}
		return e, faults
	}
	e, faults = compileScalar(results, text)
	if e == nil {
		return nil, withNameHint(faults, reportable)
	}
	if e.AnyHeader || slices.ContainsFunc(e.Headers, func(name string) bool { return name != "location" }) {
		return nil, []Fault{{Line: 1, Message: "other headers can hold tokens, and a report is never erased", Hint: reportable}}
	}
	e.OfResponse = true
	responseScalars.Add(text, e)
	return e, nil
}

// withNameHint sets the hint of each fault about an unknown name.
func withNameHint(faults []Fault, hint string) []Fault {
	for i, f := range faults {
		if strings.HasPrefix(f.Message, "unknown name") {
			faults[i].Hint = hint
		}
	}
	return faults
}

func compileScalar(envs formatEnvs, text string) (*Expression, []Fault) {
	e, faults := compileExpression(envs, text, exactConversions, exactDivision)
	if e == nil {
		return nil, faults
	}
	switch kind := e.tree.GetType(e.tree.Expr().ID()).Kind(); {
	case e.UsesPreview():
		return nil, []Fault{{Line: 1, Message: "a report cannot read the preview"}}
	case kind == types.ListKind, kind == types.MapKind:
		return nil, []Fault{{Line: 1, Message: "the expression must give a text, a number, true or false", Hint: "write a field such as body.amount"}}
	}
	for i := range e.Doubts {
		e.Doubts[i].Message = "a division of whole numbers gives null if it has a remainder"
	}
	return e, nil
}

// Scalar evaluates the expression to a bool or a string. A number becomes its exact decimal string. Scalar returns nil if
// the expression fails, depends on a redacted value or gives any other value, and for a parameter or header that is absent.
func (e *Expression) Scalar(in *Input, route *urlpath.Template, path []string) any {
	in.numberTexts, in.redactedFails = e.field, true
	if in.response != nil {
		in.response.parsed = nil // its numbers depend on numberTexts
	}
	defer func() { in.numberTexts, in.redactedFails = false, false }()
	out, err := e.result(in, route, path)
	if err != nil || isNull(out) {
		return nil
	}
	if b, ok := out.(types.Bool); ok {
		return bool(b)
	}
	text, err := scalarText(out)
	absent := text == "" && e.field && slices.Contains([]string{"query", "form", "headers"}, fieldPath(e.tree.Expr())[0])
	if err != nil || absent {
		return nil
	}
	return text
}
