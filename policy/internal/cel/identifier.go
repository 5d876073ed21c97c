package cel

import (
	"slices"
	"strings"
	"unicode"

	"cel.dev/cel-go/common/types"
	"golang.org/x/text/unicode/norm"

	"countersign/policy/internal/urlpath"
)

const (
	errNoIdentifier    = inputError("the value is neither a text nor a whole number")
	errEmptyIdentifier = inputError("the value is missing or empty")
)

// CompileIdentifier compiles an expression of unique.by, or returns its faults.
func CompileIdentifier(text string) (*Expression, []Fault) {
	e, faults := compileExpression(summaries, text, exactConversions, exactDivision)
	if e == nil {
		return nil, faults
	}
	kinds := []types.Kind{types.DynKind, types.StringKind, types.IntKind, types.UintKind, types.DoubleKind}
	switch {
	case e.UsesPreview():
		return nil, []Fault{{Line: 1, Message: "unique is checked at the submit, so it cannot read the preview"}}
	case !slices.Contains(kinds, e.tree.GetType(e.tree.Expr().ID()).Kind()):
		return nil, []Fault{{Line: 1, Message: "the expression must give a text or a whole number", Hint: "write a field such as body.invoice"}}
	}
	e.Doubts = nil // a division with a remainder refuses the call
	return e, nil
}

// Identifier evaluates the expression to a text without surrounding spaces, or to the digits of a whole number.
func (e *Expression) Identifier(q *Input, route *urlpath.Template, path []string) (string, error) {
	q.wholeNumbers = true
	defer func() { q.wholeNumbers = false }()
	out, err := e.result(q, route, path)
	switch {
	case e.Absent(err), err == nil && isNull(out):
		return "", errEmptyIdentifier
	case err != nil:
		return "", err
	case !isNumber(out) && out.Type() != types.StringType:
		return "", errNoIdentifier
	}
	text, err := scalarText(out)
	switch text = asSeen(text); {
	case err != nil:
		return "", err
	case isNumber(out) && strings.Contains(text, "."):
		return "", errNoIdentifier
	case text == "":
		return "", errEmptyIdentifier
	}
	return text, nil
}

// asSeen returns one spelling for texts that look alike. A byte order mark from a CSV file must not make a second invoice.
func asSeen(text string) string {
	visible := strings.FieldsFunc(text, func(r rune) bool { return unicode.Is(unicode.Cf, r) })
	return norm.NFC.String(strings.TrimSpace(strings.Join(visible, "")))
}
