package approvals

import (
	"slices"
	"time"
)

// Grant is a standing approval: a quorum's approval of further calls like the one that it approved.
//
// The ticket on which it was approved holds its current state, and records each use and its end. A ticket that uses it
// holds a copy, in which Used is that ticket's number.
type Grant struct {
	// ID is the ID of the ticket on which it was approved.
	ID string `json:"id"`
	// Same and Scope are those of that ticket's [GrantOffer].
	Same  []string `json:"same,omitempty"`
	Scope string   `json:"scope"`
	// Terms are the shortest duration and the fewest calls that any of its approvers chose.
	Terms     GrantTerms `json:"terms"`
	ExpiresAt time.Time  `json:"expires_at"`
	// Approvals met Stages after Tiers had fired. All of them must stay valid.
	Approvals []Decision `json:"approvals"`
	Stages    []Stage    `json:"stages"`
	Tiers     []int      `json:"tiers"`
	Distinct  Distinct   `json:"distinct,omitempty"`
	// Used counts the calls that it has covered.
	Used int `json:"used,omitempty"`
	// Ended is nil until its end is recorded. See [Grant.State] for whether it can be used.
	Ended *GrantEnd `json:"ended,omitempty"`
	// Run is set if the grant is that of a run. It then covers only calls that are made with the run's key.
	Run *GrantRun `json:"run,omitempty"`
}

// GrantState says whether a grant can be used, or why not.
type GrantState string

// The states of a grant.
const (
	GrantActive    GrantState = "active"
	GrantExhausted GrantState = "exhausted"
	GrantExpired   GrantState = "expired"
	GrantRevoked   GrantState = "revoked"
	// GrantInvalid means that an approver no longer qualifies, or the configuration no longer allows the grant.
	GrantInvalid GrantState = "invalid"
)

// GrantEnd says how a grant ended.
type GrantEnd struct {
	State GrantState `json:"state"`
	// By is the person or caller who revoked it.
	By string `json:"by,omitempty"`
	// Reason is the text given with a revocation, or why the grant is invalid.
	Reason string `json:"reason,omitempty"`
	// Run is set if a run ended in a way that State cannot tell.
	Run RunEnd `json:"run,omitempty"`
}

// String describes the end, such as "revoked by ana".
func (e GrantEnd) String() string {
	text := string(e.State)
	switch {
	case e.Run != "":
		return "ended: " + e.ofRun()
	case e.By != "":
		text += " by " + e.By
	case e.State == GrantInvalid:
		text = "ended"
	}
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

// GrantUse is one call that a grant covered.
type GrantUse struct {
	TicketID string `json:"ticket_id"`
	// Number counts from 1. A run gives the number of a withdrawn call to a later one.
	Number int `json:"number"`
}

// State returns the grant's state at a time. A grant whose calls are all used stays exhausted when it expires.
func (g Grant) State(now time.Time) GrantState {
	switch {
	case g.Ended != nil && g.Ended.State != GrantExpired:
		return g.Ended.State
	case g.Used >= g.Terms.Calls:
		return GrantExhausted
	case g.Ended != nil || !now.Before(g.ExpiresAt):
		return GrantExpired
	}
	return GrantActive
}

// Approvers lists the people who approved the grant.
func (g Grant) Approvers() (out []string) {
	for _, d := range g.Approvals {
		if !slices.Contains(out, d.Person) {
			out = append(out, d.Person)
		}
	}
	return out
}

// OwnsGrant reports whether a grant was approved on this ticket.
func (t Ticket) OwnsGrant() bool { return t.Grant != nil && t.Grant.ID == t.ID }

// UsesGrant reports whether the ticket's approval is a grant. It is false once the ticket was reopened.
func (t Ticket) UsesGrant() bool { return t.Grant != nil && t.Grant.ID != t.ID && t.Plan.Reopened == 0 }

// GrantOffer returns what the next approver may choose, with the pinned values to show them. today is the current
// policy's plan for the call. It returns false if no grant can result, for example because an earlier approver approved
// only this call. The limits are lowered to what earlier approvers chose.
func (t Ticket) GrantOffer(today Plan) (GrantOffer, bool) {
	if t.Grant != nil || !t.State.Open() || t.Denied() > 0 || today.Rule != t.Plan.Rule || !t.sameScope(today) {
		return GrantOffer{}, false
	}
	offer := *today.Grants
	offer.lower(GrantTerms{Duration: t.Plan.Grants.MaxDuration, Calls: t.Plan.Grants.MaxCalls})
	for _, d := range t.Decisions {
		if d.Grant == nil {
			return GrantOffer{}, false
		}
		offer.lower(*d.Grant)
	}
	return offer, true
}

func (o *GrantOffer) lower(to GrantTerms) {
	o.MaxDuration, o.MaxCalls = min(o.MaxDuration, to.Duration), min(o.MaxCalls, to.Calls)
}

// checkGrantTerms refuses terms that the ticket's rule does not offer.
func (t Ticket) checkGrantTerms(d Decision) *Error {
	offer := t.Plan.Grants
	switch {
	case d.Grant == nil:
		return nil
	case d.Verdict != Approve:
		return refuse(CodeInvalid, "only an approval can cover similar calls")
	case offer == nil || t.Grant != nil:
		return refuse(CodeInvalid, "this request offers no standing approval; approve only this call")
	case !offer.allows(*d.Grant):
		return refuse(CodeInvalid, "a standing approval under this rule lasts from %s to %s and covers 1 to %d calls",
			MinGrantDuration, offer.MaxDuration, offer.MaxCalls)
	}
	return nil
}

// newGrant returns the grant of a ticket whose quorum is complete. It returns nil unless every decision is an approval
// with terms.
func (t Ticket) newGrant(dir Directory, now time.Time) *Grant {
	if t.Plan.Grants == nil || t.Grant != nil || slices.ContainsFunc(t.Decisions, func(d Decision) bool { return d.Grant == nil }) {
		return nil
	}
	g, offer := t.quorum(dir), *t.Plan.Grants
	if g == nil {
		return nil
	}
	for _, d := range g.Approvals {
		offer.lower(*d.Grant)
	}
	g.Same, g.Scope = offer.Same, offer.Scope
	g.Terms, g.ExpiresAt = GrantTerms{Duration: offer.MaxDuration, Calls: offer.MaxCalls}, dbTime(now.Add(offer.MaxDuration))
	return g
}

// quorum returns a grant with the approvals that meet the ticket's stages, or nil if a stage is not met.
func (t Ticket) quorum(dir Directory) *Grant {
	g := &Grant{ID: t.ID, Tiers: t.Tiers, Distinct: t.Plan.Distinct}
	for i, s := range t.Plan.Stages {
		tally := t.Tally(i, dir)
		if !tally.passes() {
			return nil
		}
		for _, d := range t.Decisions {
			if d.Stage == i && slices.ContainsFunc(tally.Sets, func(set SetTally) bool { return slices.Contains(set.By, d.Person) }) {
				g.Approvals = append(g.Approvals, d)
			}
		}
		g.Stages = append(g.Stages, Stage{
			Name: s.Name, Need: s.Need, Denials: s.Denials, Escalate: s.Escalate, Comment: s.Comment, Assurance: s.Assurance, Round: s.Round,
		})
	}
	return g
}

// fails says why the grant's approvals do not cover t's call under today's plan and people. It returns "" if they do.
// It treats the approvals as if they had been given on t, so t's requester counts for nothing.
func (g Grant) fails(t Ticket, dir Directory, today Plan) string {
	if len(g.Stages) == 0 {
		return "it has no stages"
	}
	approved := Ticket{
		Caller: t.Caller, OnBehalfOf: t.OnBehalfOf, CreatedAt: t.CreatedAt, Decisions: g.Approvals, Tiers: g.Tiers,
		Plan: Plan{Stages: g.Stages, Distinct: g.Distinct, Round: g.Stages[len(g.Stages)-1].Round, Excluded: t.Plan.Excluded},
	}
	if stage, unmet := approved.firstUnmetStage(dir); unmet {
		return "an approval is no longer valid" + approved.lostApprovers(stage, dir)
	}
	if more := approved.demandsMore(today, dir); more != "" {
		return more
	}
	switch {
	case g.Run != nil && (today.Rule != t.Plan.Rule || today.runDigest() != g.Scope):
		return "its limits, rules or upstreams have changed"
	case g.Run == nil && (today.Rule != t.Plan.Rule || today.Grants == nil || !today.Grants.allows(g.Terms) || !slices.Equal(today.Grants.Same, g.Same)):
		return "the policy has changed and no longer offers it"
	}
	return ""
}

// grantFails says why t's grant no longer covers t's own call under today's plan and people. It returns "" if it does.
func (t Ticket) grantFails(dir Directory, today Plan) string {
	why := t.Grant.fails(t, dir, today)
	if why == "" && t.Grant.Run == nil && today.Grants != t.Plan.Grants && !t.sameScope(today) { // the frozen offer has no values to compare
		return "the policy has changed which calls it would cover"
	}
	return why
}

// applyGrant folds the grant data of an event into the ticket.
func (t Ticket) applyGrant(e Event) Ticket {
	if e.Type == EventApproved {
		if e.Data.Grant != nil {
			t.Grant = e.Data.Grant
		}
		return t
	}
	g := *t.Grant
	if e.Type == EventGrantUsed {
		g.Used = max(g.Used, e.Data.GrantUse.Number)
	} else {
		g.Ended = new(*e.Data.GrantEnd)
	}
	t.Grant = &g
	return t
}
