package approvals

import (
	"slices"
	"time"

	"countersign/approvals/extid"
)

// MaxViewers is how many people are recorded as having been shown the whole call.
const MaxViewers = 200

// Viewing says who was shown the whole call, and what they were shown.
type Viewing struct {
	Person string `json:"person"`
	// Stage is the ticket's stage at that time.
	Stage int `json:"stage"`
	// Digest is the request digest. Rendered is the hex SHA-256 of all pages together.
	Digest   string `json:"digest"`
	Rendered string `json:"rendered"`
	// Channel is the Slack conversation where the view was requested, or "".
	Channel string `json:"channel,omitempty"`
	Pages   int    `json:"pages"`
}

// View records that a person was shown the whole call. They must be able to decide on it, have decided on it, or be
// able to answer for it. Each person is recorded once, up to [MaxViewers]; further views change nothing.
//
// Errors: CodeAlreadyFinal, CodeDigestMismatch, CodeNotApprover and CodeAway, which are recorded, and CodeInvalid.
func (t Ticket) View(actor Actor, v Viewing, dir Directory, now time.Time) (Transition, error) {
	for _, f := range [][2]string{{"the person", v.Person}, {"the rendering", v.Rendered}, {"the channel", v.Channel}} {
		if err := checkText(f[0], f[1], MaxName); err != nil {
			return Transition{}, err
		}
	}
	if why := t.mayView(v, dir.At(now)); why != nil {
		return t.refused(actor, "view", why, now)
	}
	if slices.Contains(t.Viewers, v.Person) || len(t.Viewers) >= MaxViewers {
		return Transition{}, nil
	}
	c := t.change(actor, now)
	v.Stage, v.Pages = t.Stage, max(v.Pages, 1)
	c.record(EventViewed, t.State, Data{Viewing: &v})
	return c.done(), nil
}

// mayView returns why a person may not see the whole call, or nil.
func (t Ticket) mayView(v Viewing, dir Directory) *Error {
	switch {
	case t.State.Final():
		return refuse(CodeAlreadyFinal, "this request is already closed: %s", t.State)
	case v.Digest != t.Digest:
		return refuse(CodeDigestMismatch, "the digest you were shown does not match this request")
	case dir.Inactive[v.Person] != "":
		return inactive(v.Person, dir)
	case !dir.active(v.Person):
		return refuse(CodeNotApprover, "you are not known to Countersign")
	case t.MayAnswer(v.Person, dir), t.mayBypass(v.Person, t.Plan, dir), t.DecidedBy(v.Person, dir):
		return nil
	case t.Stage >= len(t.Plan.Stages):
		return refuse(CodeNotApprover, "this request has no approvers")
	case len(t.seats(v.Person, dir)) == 0:
		return t.refuseNoSeat(v.Person, dir)
	}
	return nil
}

// MayAnswer reports whether a person may answer questions about the call: they count as its requester and are active,
// or they are its [Ticket.UnlistedRequester].
func (t Ticket) MayAnswer(person string, dir Directory) bool {
	if dir.active(person) {
		return t.requesters(dir)[person]
	}
	return person != "" && person == t.UnlistedRequester(dir)
}

// UnlistedRequester returns the colleague on whose behalf the call is made, if they are known only as a Slack account.
// Otherwise it returns "". Such a person may answer questions and withdraw the call, and nothing else.
func (t Ticket) UnlistedRequester(dir Directory) string {
	admitted := dir.SlackRequesters[t.Caller] || t.Plan.Form() != "" // a form's person may have left their group since
	_, unlisted := extid.Account(t.OnBehalfOf)
	if !admitted || !unlisted || len(dir.resolve(t.OnBehalfOf)) > 0 {
		return ""
	}
	return t.OnBehalfOf
}
