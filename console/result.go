package console

import (
	"encoding/json"
	"net/http"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
)

// resultPage shows the upstream's response.
type resultPage struct {
	ID      string
	Result  approvals.ResultSummary
	Headers []approvals.Header
	Body    string
	// Tree is the laid-out body, if it is JSON and short enough.
	Tree []node
	// Binary is true if the body is not text, and Cut if only its beginning is shown.
	Binary, Cut bool
}

// maxShownResult bounds the part of a response that is shown, in bytes. The API returns all of it.
const maxShownResult = 64 << 10

// result shows the upstream's response to a requester or an operator.
func (v *visit) result() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.config.Own(v.name, t) && !v.roles.Operator {
		return errNoResult
	}
	if v.config.ResultIsSecret(t.Call) {
		return &failure{http.StatusForbidden, "This response is hidden", "It can hold the values of a Secret, so only the caller can read it."}
	}
	r, err := v.c.Store.ReadResult(v.ctx(), db.Ref{ID: t.ID}, v.actor())
	if err != nil {
		return err
	}
	page := resultPage{ID: t.ID, Result: r.ResultSummary, Cut: len(r.Body) > maxShownResult, Binary: !utf8.Valid(r.Body)}
	for _, h := range r.Headers {
		page.Headers = append(page.Headers, approvals.Header{Name: describe.Spelled(h.Name), Value: describe.Data(h.Value)})
	}
	if !page.Binary {
		page.Body = describe.Data(cut(string(r.Body), maxShownResult))
		if !page.Cut && json.Valid(r.Body) {
			page.Tree = treeOf([]describe.Piece{{Text: describe.Data(display.Letters(string(r.Body)))}}, len(r.Body))
		}
	}
	return v.render(http.StatusOK, "result", page)
}
