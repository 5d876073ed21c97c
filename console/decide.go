package console

import (
	"cmp"
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	refusals "countersign/internal/refusal"
	"countersign/slack"
)

// decide puts the visitor's verdict to a ticket. Whether it counts is for the domain to say, as
// for a click in Slack and a call of the API.
func (v *visit) decide() error {
	d, err := v.decision()
	if err != nil {
		return err
	}
	if d.Assertion, err = v.signature(); err != nil {
		return err
	}
	verdict := d.Verdict
	if d.Rendered, err = v.keepShown(); err != nil {
		return err
	}
	config, unchecked, err := v.configForDecision()
	if err != nil {
		return err
	}
	return v.put(string(verdict), form{Comment: d.Comment, Similar: v.r.PostFormValue("similar")}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if unchecked != nil {
			return t.Refuse(v.actor(), string(verdict), unchecked, now)
		}
		tr, err := t.Decide(v.actor(), d, config.Directory(), now)
		if (err != nil && !correctable(err)) || verdict == approvals.Deny {
			return tr, refusals.Explain(err, config, t, d)
		}
		// They may do it. What is left is whether they have seen what they approve.
		if why := v.unseen(t); why != nil {
			return t.Refuse(v.actor(), string(verdict), why, now)
		}
		if err == nil {
			err = cmp.Or(v.checkGrant(t), v.checkCode(t))
		}
		if err != nil {
			return approvals.Transition{}, err
		}
		return tr, nil
	})
}

// keepShown keeps what the visitor's page showed of the call, and returns by what it is found
// again: "" when the page would show something else by now.
func (v *visit) keepShown() (kept string, err error) {
	t, err := v.ticketOf()
	if err != nil {
		return "", err
	}
	_, body, hash, err := v.sheet(t, slack.NewSheet(v.view(t)))
	if err != nil || hash != v.r.PostFormValue("rendered") {
		return "", err
	}
	return v.c.Store.KeepRendering(v.ctx(), t.ID, body)
}

// unseen says why an approval is not one of the call as it is: nobody can judge it, or the
// visitor's page showed something else.
func (v *visit) unseen(t approvals.Ticket) *approvals.Error {
	s := slack.NewSheet(v.view(t))
	if s.Obstacle != "" {
		return &approvals.Error{Code: approvals.CodeConflict, Message: "this call cannot be approved, because " + s.Obstacle}
	}
	if _, _, hash, err := v.sheet(t, s); err != nil || hash != v.r.PostFormValue("rendered") {
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the call is displayed differently than when your page " +
			"loaded; review it again"}
	}
	return nil
}

// checkCode compares the digits that were typed with those of the fingerprint, where they have
// to be.
func (v *visit) checkCode(t approvals.Ticket) error {
	if v.config.Confirm(t) != approvals.ConfirmCode {
		return nil
	}
	fingerprint := approvals.Fingerprint(v.c.FingerprintKey, t.Digest)
	want := fingerprint[max(len(fingerprint)-4, 0):]
	typed := strings.ToLower(strings.TrimSpace(v.r.PostFormValue("code")))
	if len(want) == 4 && subtle.ConstantTimeCompare([]byte(typed), []byte(want)) == 1 {
		return nil
	}
	return &approvals.Error{Code: approvals.CodeInvalid, Message: "type the last four digits of the fingerprint shown with the call"}
}

// typed is what somebody wrote into a form, whose lines a browser ends with CR and LF.
func (v *visit) typed(name string) string {
	return strings.TrimSpace(strings.ReplaceAll(v.r.PostFormValue(name), "\r\n", "\n"))
}

// ask puts a question to the requester.
func (v *visit) ask() error {
	q := approvals.Question{Person: v.name, Text: v.typed("text")}
	return v.put("ask", form{Text: q.Text}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Ask(v.actor(), q, v.config.Directory(), now)
	})
}

// answer gives the answer of one of the requester's own people.
func (v *visit) answer() error {
	text := v.typed("text")
	return v.put("answer", form{Text: text}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if !t.MayAnswer(v.name, v.config.Directory().At(now)) {
			return t.Refuse(v.actor(), "answer", &approvals.Error{
				Code: approvals.CodeNotRequester, Message: "only the caller and the requester can answer the question",
			}, now)
		}
		return t.Answer(v.actor(), text, now)
	})
}

// cancel withdraws a call for one of the requester's own people.
func (v *visit) cancel() error {
	reason := v.typed("text")
	return v.put("cancel", form{Text: reason}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if !v.config.Own(v.name, t) {
			return t.Refuse(v.actor(), "cancel", &approvals.Error{
				Code: approvals.CodeNotRequester, Message: "only the caller and the requester can withdraw a call",
			}, now)
		}
		return t.Cancel(v.actor(), reason, now)
	})
}

// correctable reports whether whoever typed something can put it right and send it again.
func correctable(err error) bool {
	code := approvals.ErrorCode(err)
	return code == approvals.CodeInvalid || code == approvals.CodeCommentRequired
}

// put applies a verb to the ticket that the address names, and leads back to it. A refusal is
// shown on its page, with what was typed still there.
func (v *visit) put(done string, typed form, verb db.Decide) error {
	before, err := v.ticketOf()
	if err != nil {
		return err
	}
	t, err := v.c.Store.Advance(v.ctx(), db.Ref{ID: before.ID}, verb)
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
	return v.show(status, t, typed, "", refusal.Message)
}
