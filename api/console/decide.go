package console

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/reader"
	"countersign/db/tickets"
	"countersign/internal/call/briefing"
)

// user returns the visitor as package actions knows them.
func (v *visit) user() actions.User {
	return actions.User{Actor: v.actor(), Config: v.config, Operator: v.may(operator), Status: v.store, FingerprintKey: v.c.FingerprintKey}
}

// reader returns the visitor as the reader of briefings.
func (v *visit) reader() reader.Reader {
	return reader.Reader{Store: v.store, Config: v.config, Log: v.c.Logger, Now: v.now, Person: v.name}
}

// approver is user with current PagerDuty data and absences for a ticket.
func (v *visit) approver(t approvals.Ticket) actions.User {
	u, _ := v.user().RefreshOnCall(v.ctx(), v.c.OnCall, t, v.c.Logger) // after a failure, u refuses to decide
	return u
}

// decide records the visitor's verdict.
func (v *visit) decide() error {
	d, err := v.decision()
	if err != nil {
		return err
	}
	if d.Assertion, err = v.signature(); err != nil {
		return err
	}
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if d.Rendered, err = v.keepShown(t); err != nil {
		return err
	}
	vote := actions.Vote{Decision: d, Unseen: v.unseen, Code: new(v.r.PostFormValue("code"))}
	approver := v.approver(t)
	if d.Verdict != approvals.Deny {
		vote.Screen = &actions.Screen{Drawn: briefing.ParseGraves(v.r.PostFormValue("warned"))}
		if vote.Screen.Current, err = v.reader().Brief(v.ctx(), t); err != nil {
			return err
		}
	}
	return v.advance(string(d.Verdict), form{Comment: d.Comment, Similar: v.r.PostFormValue("similar")}, approver.Decide(vote))
}

// keepShown stores what the visitor's page showed of the call, and returns its hash. It returns "" if the page would
// now show something else.
func (v *visit) keepShown(t approvals.Ticket) (kept string, err error) {
	_, body, hash, err := v.sheet(t, v.newSheet(t))
	if err != nil || hash != v.r.PostFormValue("rendered") {
		return "", err
	}
	return v.store.KeepRendering(v.ctx(), t.ID, body)
}

// unseen returns a refusal if the visitor's page showed the call differently than it would now.
func (v *visit) unseen(t approvals.Ticket) *approvals.Error {
	if _, _, hash, err := v.sheet(t, v.newSheet(t)); err != nil || hash != v.r.PostFormValue("rendered") {
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the call is displayed differently than when your page " +
			"loaded; review it again"}
	}
	return nil
}

// typed returns a text field of the form, trimmed, with the browser's CRLF turned into LF.
func (v *visit) typed(name string) string {
	return strings.TrimSpace(strings.ReplaceAll(v.r.PostFormValue(name), "\r\n", "\n"))
}

func (v *visit) ask() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	return v.advance("ask", form{Text: v.typed("text")}, v.approver(t).Ask(v.typed("text")))
}

func (v *visit) answer() error {
	question, _ := strconv.Atoi(v.r.PostFormValue("question")) // a page from an earlier release names none
	return v.advance("answer", form{Text: v.typed("text")}, v.user().AnswerTo(question, v.typed("text")))
}

// cancel withdraws or stops a call.
func (v *visit) cancel() error {
	return v.advance("cancel", form{Text: v.typed("text")}, v.user().Cancel(v.typed("text")))
}

// offersCancel reports whether an unfinished ticket's page has the form that cancels it. Only a requester gets it for a run,
// which has its own Stop, and for a call that is being sent.
func (v *visit) offersCancel(t approvals.Ticket) bool {
	if t.Plan.Run != nil || t.State == approvals.Executing && !t.AwaitsRetry() {
		return v.mayManage(t)
	}
	return v.user().MayCancel(t)
}

// advance applies a change to the ticket that the URL names, and redirects to its page. A refusal is shown on that page,
// with the typed text kept.
func (v *visit) advance(done string, typed form, verb tickets.Decide) error {
	before, err := v.ticketOf()
	if err != nil {
		return err
	}
	t, err := v.store.Advance(v.ctx(), tickets.Ref{ID: before.ID}, verb)
	var refusal *approvals.Error
	switch {
	case err == nil:
		return v.redirect("/console/t/" + t.ID + "?done=" + done)
	case !errors.As(err, &refusal):
		return err
	case t.ID == "":
		t = before
	}
	status := statusOf(refusal.Code)
	if status == http.StatusNotFound {
		return err
	}
	return v.showTicket(status, t, typed, "", refusal.Message)
}
