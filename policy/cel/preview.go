package cel

import (
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"

	"countersign/internal/call/request"
)

const errPreview = inputError("the preview is not strict JSON")

// SetPreview sets the variable preview of summaries to a JSON object.
func (in *Input) SetPreview(object []byte) {
	if v := request.ParseJSON(object); v.Err() != nil {
		in.preview = types.WrapErr(errPreview)
	} else {
		in.preview = in.convert(v)
	}
}

// UsesPreview reports whether the expression names the variable preview.
func (e *Expression) UsesPreview() (found bool) {
	celast.PreOrderVisit(e.tree.Expr(), celast.NewExprVisitor(func(part celast.Expr) {
		found = found || part.Kind() == celast.IdentKind && (part.AsIdent() == "preview" || part.AsIdent() == ".preview")
	}))
	return found
}
