package console

import (
	"cmp"
	"encoding/json"
	"mime"
	"net/http"
	"strconv"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/call/resultbody"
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

// maxShownResult bounds the part of a response that is shown, in bytes. The download has all of it.
const maxShownResult = 64 << 10

var (
	errSecretResult   = &failure{http.StatusForbidden, "This response is hidden", "It can repeat a secret or a redacted value, so only the caller can read it."}
	errShreddedResult = &failure{http.StatusGone, "This response was erased", "Its ticket was shredded, so no one can read it."}
	errSlackResult    = &failure{http.StatusForbidden, errSlackSession.Title, "An operator can read this response for you."}
	errOwnResult      = &failure{http.StatusForbidden, errSlackSession.Title, errSlackResult.Advice + " You can also read it after a login with your identity provider."}
)

// resultAccess returns a refusal unless the visitor may read the body of a ticket's response. headers says whether they
// may also read its headers.
func (v *visit) resultAccess(t approvals.Ticket) (headers bool, refusal error) {
	_, unlisted := extid.Account(v.name)
	switch privileged := v.mayManage(t) || v.roles.Operator; {
	case !privileged && !t.ShreddedAt.IsZero():
		return false, errShreddedResult
	case privileged && !v.config.ResultIsSecret(t):
		return true, nil
	case v.config.FormDisclosure(v.name, t).Download:
		return false, nil
	case privileged:
		return false, errSecretResult
	case !v.session.FromSlack():
		return false, errNoResult
	case unlisted || len(v.config.Logins()) == 0 || !v.config.Own(v.name, t):
		return false, errSlackResult
	}
	return false, errOwnResult
}

// readResult returns the ticket that the URL names, and its response if the visitor may read it.
func (v *visit) readResult() (t approvals.Ticket, r approvals.Result, headers bool, err error) {
	if t, err = v.ticketOf(); err != nil {
		return t, r, false, err
	}
	if headers, err = v.resultAccess(t); err != nil {
		return t, r, false, err
	}
	r, err = v.store.ReadResult(v.ctx(), tickets.Ref{ID: t.ID}, v.actor())
	return t, r, headers, err
}

// result shows the upstream's response.
func (v *visit) result() error {
	t, r, headers, err := v.readResult()
	if err != nil {
		return err
	}
	page := resultPageOf(t.ID, r)
	if !headers {
		r.Headers = nil
	}
	for _, h := range r.Headers {
		page.Headers = append(page.Headers, approvals.Header{Name: describe.Spelled(h.Name), Value: describe.Data(h.Value)})
	}
	return v.render(http.StatusOK, "result", page)
}

// resultPageOf lays out the body of a response.
func resultPageOf(id string, r approvals.Result) *resultPage {
	text, isText := resultbody.Text(r)
	page := &resultPage{ID: id, Result: r.ResultSummary, Cut: len(text) > maxShownResult, Binary: !isText}
	if !page.Binary {
		page.Body = describe.Data(cut(string(text), maxShownResult))
		if !page.Cut && json.Valid(text) {
			page.Tree = treeOf([]describe.Piece{{Text: describe.Data(display.Letters(string(text)))}}, len(text))
		}
	}
	return page
}

// addResponse adds a short response to its ticket's page. It leaves out a sensitive one, because the page reloads by
// itself, and each reload would record a read.
func (v *visit) addResponse(page *ticketPage, t approvals.Ticket) {
	if t.Result == nil {
		return
	}
	_, refusal := v.resultAccess(t)
	page.MayRead, page.Sensitive = refusal == nil && t.ShreddedAt.IsZero(), t.Plan.Sensitive
	page.OnlyStatus = story.Cause(t) == "" && page.Send == "" && !story.Resolved(t)
	if !page.MayRead || page.Sensitive || t.Result.Size > maxTree {
		return
	}
	r, err := v.store.Result(v.ctx(), tickets.Ref{ID: t.ID})
	if err != nil { // the response's own page says why
		return
	}
	if shown := resultPageOf(t.ID, r); !shown.Cut {
		page.Response = shown
	}
}

// download sends the body of the upstream's response as a file. The body is untrusted, so a browser never displays it.
func (v *visit) download() error {
	t, r, _, err := v.readResult()
	if err != nil {
		return err
	}
	name := cmp.Or(t.Plan.Form(), "response") + "-" + t.ID
	if r.Truncated {
		name += "-truncated"
	}
	h := v.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name + resultbody.Extension(r)}))
	h.Set("Content-Length", strconv.Itoa(len(r.Body)))
	_, _ = v.w.Write(r.Body) // the browser notices a short body by its length
	return nil
}
