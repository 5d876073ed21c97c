package render

import (
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/text/plural"
)

// outcome describes the state of a ticket on a card that is not open for decisions.
func (v View) outcome() string {
	t := v.Ticket
	text := v.happened()
	if t.State == approvals.Executing && !t.CancelRequestedAt.IsZero() && !v.isRun() {
		text += " The caller's cancellation came too late."
	}
	if t.State.Final() {
		text += v.callback()
	}
	return text
}

func (v View) happened() string {
	if v.isRun() && !v.Ticket.State.Open() {
		return v.runOutcome()
	}
	switch t := v.Ticket; t.State {
	case approvals.Pending, approvals.NeedsInfo:
		return v.elsewhere()
	case approvals.Approved:
		if v.held() {
			return ":hourglass_flowing_sand: " + v.approved() + " The call is scheduled for " + date(t.NotBefore) + "."
		}
		if t.AwaitsRequest() {
			return ":hourglass_flowing_sand: " + v.approved() + " " + v.awaitedRequest()
		}
		return ":hourglass_flowing_sand: " + v.approved() + " The call is about to be sent."
	case approvals.Executing:
		return ":hourglass_flowing_sand: " + v.approved() + " The call is being sent."
	case approvals.Succeeded:
		return ":white_check_mark: " + v.approved() + v.answer()
	case approvals.Failed:
		return ":x: " + v.approved() + v.answer()
	case approvals.OutcomeUnknown:
		return ":warning: " + v.approved() + " The call may have been sent, but no response was recorded" + v.problemCode() +
			". It will not be retried. Check the upstream, then resolve the ticket."
	case approvals.Denied:
		return v.denied()
	case approvals.Expired:
		return v.expired()
	case approvals.Cancelled:
		return v.cancelled()
	}
	return "You cannot approve or deny this request here."
}

// held reports whether an approved ticket is waiting for its not_before time.
func (v View) held() bool {
	t := v.Ticket
	return t.State == approvals.Approved && t.NotBefore.After(t.ApprovedAt) && t.ReleasedAt.IsZero()
}

// elsewhere is for cards of stages other than the current one.
func (v View) elsewhere() string {
	now := v.Ticket.Stage
	name := ""
	if now >= 0 && now < len(v.Ticket.Plan.Stages) {
		name = " (" + mrkdwn(v.Ticket.Plan.Stages[now].Name, roomName) + ")"
	}
	if now < v.Stage {
		return fmt.Sprintf(":leftwards_arrow_with_hook: An earlier approval no longer counts, so stage %d%s must be approved again first. ", now+1, name) + v.unsent()
	}
	text := fmt.Sprintf(":white_check_mark: Stage %d is complete", v.Stage+1)
	if by := v.approvers(func(d approvals.Decision) bool { return d.Stage == v.Stage && !d.Lapsed() }); len(by) > 0 {
		text += ", approved by " + list(by, " and ")
	}
	text += ". "
	if v.roundOf(now) > v.roundOf(v.Stage) {
		text += "The policy became stricter: *approval needed again*. "
	}
	return text + fmt.Sprintf("Stage %d of %d%s is waiting for approval. ", now+1, len(v.Ticket.Plan.Stages), name) + v.unsent()
}

// roundOf returns the round in which a stricter policy added the stage, or 0 for an original stage.
func (v View) roundOf(stage int) int {
	if stage < 0 || stage >= len(v.Ticket.Plan.Stages) {
		return 0
	}
	return v.Ticket.Plan.Stages[stage].Round
}

// voter mentions who decided and, for a delegate, the one they stood in for.
func (v View) voter(d approvals.Decision) string {
	if d.For == "" {
		return v.person(d.Person)
	}
	return v.person(d.Person) + " for " + v.person(d.For)
}

func (v View) approvers(counts func(approvals.Decision) bool) (out []string) {
	for _, d := range v.Ticket.Decisions {
		if name := v.voter(d); d.Verdict == approvals.Approve && counts(d) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// approved says on whose approval the call rests, and whose approval has lapsed.
func (v View) approved() string {
	lapsed := v.approvers(approvals.Decision.Lapsed)
	if len(lapsed) == 0 {
		return v.approvedBy()
	}
	text := "The approval of " + lapsed[0] + " no longer counts."
	if len(lapsed) > 1 {
		text = "The approvals of " + list(lapsed, " and ") + " no longer count."
	}
	return strings.TrimSpace(v.approvedBy() + " " + text)
}

// approvedBy returns "" if every approval has lapsed.
func (v View) approvedBy() string {
	by := v.approvers(func(d approvals.Decision) bool { return !d.Lapsed() })
	d, broken := v.bypass()
	switch {
	case v.Ticket.UsesGrant():
		return v.grantApproved()
	case broken && len(by) > 0:
		return v.glass(d) + " Already approved by " + list(by, " and ") + "."
	case broken:
		return v.glass(d)
	case len(by) == 0 && len(v.Ticket.Decisions) > 0:
		return ""
	case len(by) == 0:
		return "Allowed by rule " + code(v.Ticket.Plan.Rule, roomName) + ". No approval was needed."
	}
	return "Approved by " + list(by, " and ") + "."
}

// unreachable is the problem of a call that provably never arrived.
const unreachable = "upstream_unreachable"

// answer describes the upstream's response, if there is one.
func (v View) answer() string {
	r := v.Ticket.Result
	if r == nil && v.Ticket.MayHaveBeenMade(v.SetBack) {
		return " The ticket failed" + v.problemCode() + ". " + v.nothingSent()
	}
	if r == nil && v.Ticket.State == approvals.Failed && v.Ticket.ExecutionStartedAt.IsZero() {
		return " *Nothing was sent*" + v.problemCode() + "."
	}
	if p := v.Ticket.Problem; r == nil && p != nil && p.Code == unreachable {
		return " The upstream could not be reached. *Nothing was sent.*"
	}
	if r == nil {
		return " There is no response from the upstream" + v.problemCode() + "."
	}
	text := fmt.Sprintf(" The upstream responded with *%d* in %s ms", r.Status, plural.Number(int(r.DurationMS)))
	if v.Ticket.State == approvals.Failed {
		text += ", which counts as a failure"
	}
	return text + "."
}

func (v View) problemCode() string {
	if p := v.Ticket.Problem; p != nil && p.Code != "" {
		return " (" + code(p.Code, 40) + ")"
	}
	return ""
}

// restoreWarning replaces the statement that nothing was sent; see [approvals.Ticket.MayHaveBeenMade].
const restoreWarning = "*This call may already have been sent:* the database was restored to an earlier point in time."

// nothingSent says that the call was not sent, or warns if a database restore makes that uncertain.
func (v View) nothingSent() string {
	if v.Ticket.MayHaveBeenMade(v.SetBack) {
		return restoreWarning + " Check the upstream."
	}
	return "Nothing was sent."
}

func (v View) denied() string {
	var by []string
	for _, d := range v.Ticket.Decisions {
		if d.Verdict == approvals.Deny {
			by = append(by, v.voter(d))
		}
	}
	if len(by) == 0 {
		return ":no_entry: Denied by rule " + code(v.Ticket.Plan.Rule, roomName) + ". " + v.nothingSent()
	}
	return ":no_entry: Denied by " + list(by, " and ") + ". " + v.nothingSent()
}

func (v View) expired() string {
	if !v.Ticket.ApprovedAt.IsZero() && v.Ticket.SentOnRepeat() {
		return ":hourglass: " + v.approved() + " The request was not repeated in time. " + v.nothingSent()
	}
	if !v.Ticket.ApprovedAt.IsZero() {
		return ":hourglass: " + v.approved() + " The approval expired before the call could be sent. " + v.nothingSent()
	}
	return ":hourglass: The request expired without a decision. " + v.nothingSent()
}

func (v View) cancelled() string {
	if by := v.Ticket.SupersededBy; by != "" {
		return ":leftwards_arrow_with_hook: Superseded by " + v.otherLink(by) + ". " + v.nothingSent()
	}
	if p := v.Ticket.Problem; p != nil && p.Code == "binding_violation" {
		return ":leftwards_arrow_with_hook: Cancelled: the upstream's configuration changed after this call was submitted. " +
			v.nothingSent() + " The caller must submit it again."
	}
	return ":leftwards_arrow_with_hook: Cancelled by the caller. " + v.nothingSent()
}

func (v View) callback() string {
	switch v.Ticket.CallbackState {
	case approvals.CallbackPending:
		return " Callback not delivered yet."
	case approvals.CallbackDelivered:
		return " Callback delivered."
	case approvals.CallbackExhausted:
		return " Callback could not be delivered."
	case approvals.CallbackNone:
	}
	return ""
}
