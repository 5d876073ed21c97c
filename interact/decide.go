package interact

import (
	"cmp"
	"context"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/slack"
)

// verdicts maps the buttons that decide to their verdicts.
var verdicts = map[string]approvals.Verdict{
	slack.ActionApprove: approvals.Approve, slack.ActionDeny: approvals.Deny, slack.ActionBreakGlass: approvals.GlassBroken,
	slack.ActionSimilar: approvals.Approve,
}

// placeholder stands in for text that the user has not typed yet. It is never committed.
const placeholder = "not typed yet"

// evaluate returns the transition for an interaction. text is what the user typed. Permission is checked first, so only
// an authorised user learns that the input is incomplete.
func (d *Desk) evaluate(p *interaction, t approvals.Ticket, text string) (approvals.Transition, error) {
	switch p.action() {
	case slack.ActionAsk:
		return d.ask(p, t, text)
	case slack.ActionAnswer:
		return d.answer(p, t, text)
	}
	return d.decide(p, t, p.decision(verdicts[p.action()], text))
}

// decision builds a decision that is bound to what the user was shown.
func (p *interaction) decision(verdict approvals.Verdict, text string) approvals.Decision {
	out := approvals.Decision{
		Person: p.actor.Name, Verdict: verdict, Stage: p.stage(), Comment: text, Digest: p.card.Digest,
		MessageTS: p.messageTS(), Channel: p.conversation(), Rendered: p.rendered(),
	}
	if r := p.review; r != nil {
		out.Digest, out.Rendered = r.Digest, r.Rendered
	}
	if p.review != nil && p.Type == slack.ViewSubmission {
		out.Grant = p.GrantTerms()
	}
	return out
}

// stage returns the stage that the card or review was shown for.
func (p *interaction) stage() int {
	if p.review != nil {
		return p.review.Stage
	}
	return p.card.Stage
}

// rendered returns the hash of what the card showed. It returns "" for a second copy of the card, whose version is
// unknown.
func (p *interaction) rendered() string {
	if p.MessageTS != "" && p.card.TS != "" && p.MessageTS != p.card.TS {
		return ""
	}
	return p.card.Rendered
}

// decide applies a verdict. To break the glass, the user must have seen the whole call, on the card or in the full
// view.
func (d *Desk) decide(p *interaction, t approvals.Ticket, v approvals.Decision) (approvals.Transition, error) {
	tr, err := t.Decide(p.actor, v, p.dir, p.now)
	allowed := err == nil || approvals.ErrorCode(err) == approvals.CodeCommentRequired
	if !allowed {
		if isClosed(err) && p.decidedIn(t) {
			p.userText = slack.Refusal(approvals.CodeAlreadyDecided, "") // otherwise a double click would suggest that the first was not counted
		}
		return tr, err
	}
	if v.Verdict == approvals.GlassBroken && !d.hasSeenAll(p, t) {
		p.userText = "The card cannot show all of this request, so nothing was done. Click View full request and read it to the end. Then you can break the glass."
		return t.Refuse(p.actor, p.auditAction(), &approvals.Error{
			Code: approvals.CodeDigestMismatch, Message: "the approver has not viewed the whole request",
		}, p.now)
	}
	if p.Type == slack.ViewSubmission {
		if short := p.checkLength(t, v.Comment); short != nil {
			return approvals.Transition{}, short
		}
	}
	return tr, err
}

// isClosed reports whether err means that the ticket is no longer open for decisions.
func isClosed(err error) bool {
	code := approvals.ErrorCode(err)
	return code == approvals.CodeConflict || code == approvals.CodeAlreadyFinal
}

// decidedIn reports whether the user has already decided on the ticket.
func (p *interaction) decidedIn(t approvals.Ticket) bool {
	return slices.ContainsFunc(t.Decisions, func(d approvals.Decision) bool { return d.Person == p.actor.Name })
}

// hasSeenAll reports whether the user has viewed the whole call, or the card shows all of it. A card of any stage
// counts.
func (d *Desk) hasSeenAll(p *interaction, t approvals.Ticket) bool {
	for _, person := range t.Viewers {
		if person == p.actor.Name {
			return true
		}
	}
	v := d.view(p, t)
	v.Stage, v.Tally = t.Stage, t.Tally(t.Stage, p.dir.At(p.now))
	return slack.ShowsAll(v)
}

// checkLength returns an error if the typed text is too short. A comment or reason may be omitted unless the rule
// requires one.
func (p *interaction) checkLength(t approvals.Ticket, text string) error {
	what, required := "comment", true
	switch p.action() {
	case slack.ActionAsk:
		what = "question"
	case slack.ActionAnswer:
		what = "answer"
	case slack.ActionDeny:
		what, required = "reason", slack.CommentRequired(t, p.card.Stage, approvals.Deny)
	case slack.ActionApprove:
		required = slack.CommentRequired(t, p.card.Stage, approvals.Approve)
	}
	if !required || utf8.RuneCountInString(text) >= slack.MinTyped {
		return nil
	}
	return &approvals.Error{
		Code: approvals.CodeInvalid, Message: fmt.Sprintf("please give %s %s of at least %d characters", article(what), what, slack.MinTyped),
	}
}

func article(noun string) string {
	if strings.HasPrefix(noun, "a") {
		return "an"
	}
	return "a"
}

// ask records a question. It refuses a question from a card that no longer matches the ticket.
func (d *Desk) ask(p *interaction, t approvals.Ticket, text string) (approvals.Transition, error) {
	tr, err := t.Ask(p.actor, approvals.Question{Person: p.actor.Name, Text: orPlaceholder(text)}, p.dir, p.now)
	if err != nil {
		return tr, err
	}
	// Ask checks only the ticket's current stage, so the card is checked here.
	switch {
	case p.card.Digest != t.Digest:
		return t.Refuse(p.actor, "ask", &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the card does not match the request"}, p.now)
	case p.card.Stage != t.Stage:
		return t.Refuse(p.actor, "ask", &approvals.Error{Code: approvals.CodeStale, Message: "that stage is over; please ask on its newest card"}, p.now)
	}
	if short := p.checkLength(t, text); short != nil {
		return approvals.Transition{}, short
	}
	return tr, nil
}

// answer records the answer to the open question.
func (d *Desk) answer(p *interaction, t approvals.Ticket, text string) (approvals.Transition, error) {
	switch {
	case !t.MayAnswer(p.actor.Name, p.dir.At(p.now)):
		p.userText = "Only the requester of this call can answer, so your answer was not sent."
		return t.Refuse(p.actor, "answer", &approvals.Error{Code: approvals.CodeNotRequester, Message: "you do not count as the requester of this call"}, p.now)
	case p.card.Digest != t.Digest:
		return t.Refuse(p.actor, "answer", &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the message does not match the request"}, p.now)
	}
	tr, err := t.Answer(p.actor, orPlaceholder(text), p.now)
	if err != nil {
		return tr, err
	}
	if q := p.question; q == nil || q.Person != t.Question.Person || !q.AskedAt.Equal(t.Question.AskedAt) {
		return t.Refuse(p.actor, "answer", &approvals.Error{
			Code: approvals.CodeStale, Message: "a different question is open now; please answer it in its own message",
		}, p.now)
	}
	if short := p.checkLength(t, text); short != nil {
		return approvals.Transition{}, short
	}
	return tr, nil
}

// orPlaceholder replaces empty text, so that the domain checks permission before the user is told that text is missing.
func orPlaceholder(text string) string {
	if text == "" {
		return placeholder
	}
	return text
}

// handleApprove handles a card's Approve button. It records the approval, or opens the full view if the request must be
// approved from there.
func (d *Desk) handleApprove(ctx context.Context, p *interaction) error {
	reading := false
	t, err := d.advance(ctx, p, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		tr, err := d.evaluate(p, t, "")
		v := d.view(p, t)
		allowed := err == nil || approvals.ErrorCode(err) == approvals.CodeCommentRequired
		if reading = allowed && (p.ActionID == slack.ActionSimilar || slack.NeedsReview(v)); !reading {
			return tr, err
		}
		if obstacle := slack.NewReview(v).Obstacle(); obstacle != "" {
			p.userText = "Your click was not counted: this request cannot be approved from here, because " + obstacle + "."
			return t.Refuse(p.actor, p.auditAction(), &approvals.Error{Code: approvals.CodeDigestMismatch, Message: obstacle}, p.now)
		}
		return approvals.Transition{}, nil
	})
	if err != nil || !reading {
		return err
	}
	return d.openReview(ctx, p, t, slack.ReviewApprove)
}

// handleOpenModal opens a button's modal. An unauthorised user is refused now, with an audit event, and does not type a
// reason in vain. Permission is checked again on submit.
func (d *Desk) handleOpenModal(ctx context.Context, p *interaction) error {
	t, err := d.advance(ctx, p, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		tr, err := d.evaluate(p, t, placeholder)
		if err == nil {
			return approvals.Transition{}, nil
		}
		return tr, err
	})
	if err != nil {
		return err
	}
	modal, _ := slack.Modal(d.view(p, t), p.ActionID)
	return d.openModal(ctx, p, modal, nil)
}

// handleSubmit handles a submitted modal. It checks the length again, because Slack counts spaces and validates only in
// the client.
func (d *Desk) handleSubmit(ctx context.Context, p *interaction) error {
	text := strings.TrimSpace(p.Typed())
	_, err := d.advance(ctx, p, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		tr, err := d.evaluate(p, t, text)
		if p.review == nil || (err != nil && !correctable(err)) {
			return tr, err
		}
		if why := d.checkReviewed(p, t); why != nil {
			return t.Refuse(p.actor, p.auditAction(), why, p.now)
		}
		if err == nil {
			err = cmp.Or(p.checkGrant(t), d.checkCode(p, t))
		}
		if err != nil {
			return approvals.Transition{}, err
		}
		return tr, nil
	})
	return err
}

// correctable reports whether the user can fix the input and submit it again.
func correctable(err error) bool {
	code := approvals.ErrorCode(err)
	return code == approvals.CodeInvalid || code == approvals.CodeCommentRequired
}

// codeError means that the typed digits do not match the fingerprint.
type codeError struct{ why *approvals.Error }

func (e *codeError) Error() string { return e.why.Error() }
func (e *codeError) Unwrap() error { return e.why }

// checkCode compares the typed digits with the end of the fingerprint, if the rule requires that.
func (d *Desk) checkCode(p *interaction, t approvals.Ticket) error {
	if p.config.Confirm(t) != approvals.ConfirmCode {
		return nil
	}
	fingerprint := approvals.Fingerprint(d.c.FingerprintKey, t.Digest)
	want := fingerprint[max(len(fingerprint)-4, 0):]
	if len(want) == 4 && subtle.ConstantTimeCompare([]byte(strings.ToLower(p.Code())), []byte(want)) == 1 {
		return nil
	}
	return &codeError{&approvals.Error{
		Code: approvals.CodeInvalid, Message: "these are not the last four digits of the fingerprint on the card of this request",
	}}
}

// view returns the input for rendering the card. It omits answered questions, which do not affect the buttons.
func (d *Desk) view(p *interaction, t approvals.Ticket) slack.View {
	v := slack.View{
		Ticket: t, Tally: t.Tally(p.card.Stage, p.dir.At(p.now)), Directory: p.dir, Now: p.now, Stage: p.card.Stage, Handle: p.card.Handle,
		PublicURL: d.c.PublicURL, Fingerprint: approvals.Fingerprint(d.c.FingerprintKey, t.Digest), Confirm: p.config.Confirm(t), SetBack: d.store.SetBack(),
	}
	up, ok := p.config.Upstream(t.Call.Upstream)
	if ok {
		v.BaseURL = up.BaseURL.String()
	}
	v.Moved = d.store.Moved(t, up.Digest)
	v.Pinned, v.GrantOffer = p.config.GrantScope(t)
	reader, _ := p.dir.BySlack(p.card.SlackUser)
	v.Reader = reader.Name
	v.Ticket = withPreviewFor(p.config, p.actor.Name, t)
	return v
}
