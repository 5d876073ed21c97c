package console

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/describe"
	"countersign/internal/mcp/toolcall"
)

// changePage is the form in which a requester edits a call.
type changePage struct {
	ID, Method, Address string
	// draft holds the current or the typed values.
	draft
	// KeepQuery and KeepBody say why the query or the body cannot be edited, or are "".
	HasBody             bool
	KeepQuery, KeepBody string
	Trouble             string
}

// draft is the editable part of a call. The upstream, method, headers and callback stay as the caller chose them.
type draft struct{ Path, Query, Body, Justification string }

// maxChangeable is the longest body, in bytes, that can be edited in the form.
const maxChangeable = 16 << 10

// editCall shows the form with the current call.
func (v *visit) editCall() error {
	t, err := v.ticketOf()
	switch {
	case err != nil:
		return err
	case !v.config.Own(v.name, t):
		return errNotRequester
	case t.Plan.Form() != "":
		return errFormTicket
	case !v.changeable(t):
		return v.redirect("/console/t/" + t.ID)
	}
	if err := v.recordView(t); err != nil {
		return err
	}
	return v.showChange(http.StatusOK, t, draftOf(t), "")
}

// change supersedes a ticket with the edited call. This is an ordinary submit: the current policy chooses the
// approvers, and earlier decisions do not count.
func (v *visit) change() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.config.Own(v.name, t) {
		return v.advance("change", form{}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Refuse(v.actor(), "supersede", &approvals.Error{
				Code: approvals.CodeNotRequester, Message: "only the caller and the requester can change a call",
			}, now)
		})
	}
	if t.Plan.Form() != "" {
		return errFormTicket
	}
	value := v.r.PostFormValue
	typed := draft{Path: value("path"), Query: value("query"), Body: value("body"), Justification: strings.TrimSpace(restoreLineEnds(t.Justification, value("justification")))}
	request, err := v.changeRequest(t, typed)
	var done tickets.SubmitResult
	if err == nil {
		done, err = v.store.Submit(v.ctx(), request)
		err = v.asking.Refusal(v.ctx(), v.config, v.name, err)
	}
	if errors.Is(err, tickets.ErrKeyInProgress) {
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

// changeable reports whether the visitor can still supersede a ticket. A tool call cannot be superseded, because the
// waiting agent would never learn of its replacement.
func (v *visit) changeable(t approvals.Ticket) bool {
	unsent := (t.State.Open() || t.State == approvals.Approved) && !v.story(t).Restored
	return toolcall.Name(t.Call) == "" && t.Plan.Run == nil && v.mayManage(t) && unsent
}

// changeLink returns the page on which the visitor can change a ticket's call, or "".
func (v *visit) changeLink(t approvals.Ticket) string {
	if t.Plan.Form() != "" {
		if _, err := v.asking.Change(v.config, v.name, t, ""); err != nil {
			return ""
		}
		return formsPath + "/" + url.PathEscape(t.Plan.Form()) + "?replaces=" + t.ID
	}
	if v.changeable(t) {
		return "/console/t/" + t.ID + "/change"
	}
	return ""
}

func (v *visit) showChange(status int, t approvals.Ticket, typed draft, trouble string) error {
	sheet := v.newSheet(t)
	page := changePage{
		ID: t.ID, Method: sheet.Method, Address: strings.TrimSuffix(sheet.Address, describe.Spelled(t.Call.Path)),
		draft: typed, HasBody: sheet.BodyBytes > 0, Trouble: trouble,
	}
	page.KeepQuery, page.KeepBody = uneditable(t, sheet)
	return v.render(status, "change", page)
}
