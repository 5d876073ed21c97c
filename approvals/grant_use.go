package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// GrantCovers reports whether the grant that was approved on t covers a new call. It must be active, and the call must
// have the same caller, rule, upstream and pinned values, and stay within the limits. The grant's approvals must meet the
// new call's own plan, so the grant never covers a call made on behalf of one of its approvers. A call that replaces
// another is never covered.
func (t Ticket) GrantCovers(a Accepted, now time.Time) bool {
	s, plan := a.submission, a.plan
	if !t.OwnsGrant() || t.Grant.Run != nil || t.Grant.State(now) != GrantActive || a.offer == nil || t.Call.Key.IsZero() {
		return false
	}
	if s.Caller != t.Caller || plan.Rule != t.Plan.Rule || s.Call.Upstream != t.Call.Upstream || plan.UpstreamDigest != t.Plan.UpstreamDigest ||
		s.Supersedes != "" || !s.NotBefore.Before(t.Grant.ExpiresAt) || !t.similar(a) {
		return false
	}
	return t.Grant.fails(Ticket{Caller: s.Caller, OnBehalfOf: s.OnBehalfOf, Plan: plan}, a.dir.At(now), plan) == ""
}

// UseGrant counts a new call against the grant that was approved on t. The returned Accepted opens as an approved
// ticket. It must be opened with the same now, in the same transaction. It returns CodeConflict unless
// [Ticket.GrantCovers].
func (t Ticket) UseGrant(a Accepted, now time.Time) (Transition, Accepted, error) {
	if !t.GrantCovers(a, now) {
		return Transition{}, a, refuse(CodeConflict, "no standing approval covers this call")
	}
	c := t.change(Actor{Kind: ActorCaller, Name: t.Caller, Via: "api", Ref: a.submission.Ref}, now)
	c.record(EventGrantUsed, t.State, Data{GrantUse: &GrantUse{TicketID: a.submission.ID, Number: t.Grant.Used + 1}})
	c.notify()
	c.updateCard()
	a.grant, a.firstStageShort = c.ticket.Grant, false
	return c.done(), a, nil
}

// GrantOver says why the grant that was approved on t must end now, or returns nil. today is the current policy's plan
// for t's own call.
func (t Ticket) GrantOver(dir Directory, today Plan, now time.Time) *GrantEnd {
	switch {
	case !t.OwnsGrant() || t.Grant.Ended != nil:
		return nil
	case t.runOver(now) != nil:
		return t.runOver(now)
	case !now.Before(t.Grant.ExpiresAt):
		return &GrantEnd{State: GrantExpired}
	case !t.ShreddedAt.IsZero():
		return &GrantEnd{State: GrantInvalid, Reason: "the data of the approved call was destroyed"}
	}
	if why := t.grantFails(dir.At(now), today); why != "" {
		return &GrantEnd{State: GrantInvalid, Reason: cleanDetail(why)}
	}
	if today.UpstreamDigest != t.Plan.UpstreamDigest {
		return &GrantEnd{State: GrantInvalid, Reason: "the upstream's configuration has changed"}
	}
	return nil
}

// EndGrant records the end of a grant. One transaction must apply it to the ticket on which the grant was approved and
// to each unfinished use. A use that was not sent is reopened or fails, as its rule says. A use that was sent is not
// sent again. It changes nothing if the end is already recorded, or the use has finished.
//
// It returns CodeConflict if the ticket has no grant, and CodeInvalid for a reason that is too long.
func (t Ticket) EndGrant(actor Actor, end GrantEnd, dir Directory, now time.Time) (Transition, error) {
	if err := checkChars("the reason", end.Reason, MaxComment); err != nil {
		return Transition{}, err
	}
	switch {
	case t.Grant == nil:
		return Transition{}, refuse(CodeConflict, "this ticket has no standing approval")
	case t.Grant.Ended != nil, !t.OwnsGrant() && (!t.UsesGrant() || t.Done()):
		return Transition{}, nil
	}
	c := t.change(actor, now)
	c.record(EventGrantEnded, t.State, Data{GrantEnd: &end})
	switch {
	case t.OwnsGrant():
		if t.Grant.Run == nil { // a run is announced when its ticket ends
			c.notify()
		}
		c.updateCard()
	case t.State == Approved:
		return c.done().Then(c.ticket.reopen(actor, 0, t.grantGone(end), dir, now)), nil
	case t.AwaitsRetry():
		return c.done().Then(c.ticket.stopRetries(actor, outcome.ApprovalWithdrawn, t.grantGone(end), now)), nil
	}
	return c.done(), nil
}

func (t Ticket) grantGone(end GrantEnd) string {
	if t.Grant.Run != nil {
		return cleanDetail("its run has ended (" + end.ofRun() + ")")
	}
	return cleanDetail("its standing approval no longer applies (" + end.String() + ")")
}

// recheckGrant is [Ticket.recheck] for a ticket that uses a grant.
func (t Ticket) recheckGrant(actor Actor, dir Directory, today Plan, now time.Time) (Transition, error) {
	end := t.Grant.Ended
	if end == nil && !now.Before(t.Grant.ExpiresAt) {
		end = &GrantEnd{State: GrantExpired}
	}
	var gone string
	switch why := t.grantFails(dir, today); {
	case end != nil:
		gone = t.grantGone(*end)
	case why == "" || today.Action == ActionAllow:
		return Transition{}, nil
	case today.Addition != nil: // the grant or run goes on
		gone = today.Addition.demand()
	default:
		gone = t.grantGone(GrantEnd{State: GrantInvalid, Reason: cleanDetail(why)})
	}
	switch {
	case t.State != Approved:
		return t.stopRetries(actor, outcome.ApprovalWithdrawn, gone, now), refuse(CodeConflict, "%s", gone)
	case today.OnStale == StaleEnd && t.Plan.OnStale != StaleEnd:
		return t.failUnsent(actor, outcome.PolicyTightened, gone+"; nothing was sent", now), refuse(CodeStalePolicy, "%s", gone)
	}
	return t.reopen(actor, 0, gone, dir, now), refuse(CodeConflict, "%s", gone)
}
