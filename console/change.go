package console

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/render"
	"countersign/internal/toolcall"
)

// changePage is the form in which one of the requester's own people changes a call.
type changePage struct {
	ID, Method, Address string
	// What is typed, or stands there now.
	draft
	// HasBody says that the call has one. KeepQuery and KeepBody say why these stay as they are,
	// "" when they can be changed.
	HasBody             bool
	KeepQuery, KeepBody string
	Trouble             string
}

// draft is what somebody can change of a call. The upstream, method, header fields and
// callback stay as the caller chose them.
type draft struct{ Path, Query, Body, Justification string }

// maxChangeable is how long a body can be, in bytes, and be changed in a page.
const maxChangeable = 16 << 10

// changing shows the form, with the call in it as it is.
func (v *visit) changing() error {
	t, err := v.ticketOf()
	switch {
	case err != nil:
		return err
	case !v.config.Own(v.name, t):
		return errNotAsked
	case !v.changeable(t):
		return v.redirect("/console/t/" + t.ID)
	}
	return v.showChange(http.StatusOK, t, draftOf(t), "")
}

// change puts a changed call in the place of an open one. It goes the way of every submit:
// the policy of now says who has to approve it, and nothing that was said of the old one counts.
func (v *visit) change() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.config.Own(v.name, t) {
		return v.put("change", form{}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Refuse(v.actor(), "supersede", &approvals.Error{
				Code: approvals.CodeNotRequester, Message: "only the caller and the requester can change a call",
			}, now)
		})
	}
	value := v.r.PostFormValue
	typed := draft{Path: value("path"), Query: value("query"), Body: value("body"), Justification: strings.TrimSpace(retyped(t.Justification, value("justification")))}
	request, err := v.changed(t, typed)
	var done db.SubmitResult
	if err == nil {
		done, err = v.c.Store.Submit(v.ctx(), request)
	}
	if errors.Is(err, db.ErrKeyInProgress) {
		err = &approvals.Error{Code: approvals.CodeConflict, Message: "the same change is already being submitted"}
	}
	var refusal *approvals.Error
	switch {
	case errors.As(err, &refusal):
		return v.showChange(statusOf(refusal.Code), t, typed, refusal.Message)
	case err != nil:
		return err
	}
	return v.redirect("/console/t/" + done.Ticket.ID + "?done=change")
}

// changeable reports whether another call can still take the place of a ticket's. The agent that waits for a
// tool call would never learn of its replacement.
func (v *visit) changeable(t approvals.Ticket) bool {
	return toolcall.Name(t.Call) == "" && v.mayManage(t) && (t.State.Open() || t.State == approvals.Approved)
}

func (v *visit) showChange(status int, t approvals.Ticket, typed draft, trouble string) error {
	sheet := render.NewSheet(v.view(t))
	page := changePage{
		ID: t.ID, Method: sheet.Method, Address: strings.TrimSuffix(sheet.Address, render.Spelled(t.Call.Path)),
		draft: typed, HasBody: len(t.Call.Body) > 0, Trouble: trouble,
	}
	page.KeepQuery, page.KeepBody = kept(t, sheet)
	return v.render(status, "change", page)
}
