package audit

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"countersign/approvals"
)

// ReceiptGrant is the standing approval or the run that covered a call.
type ReceiptGrant struct {
	// ID is the ticket on which it was approved.
	ID string `json:"id"`
	// Run is the run's name, or "" for a standing approval.
	Run string `json:"run,omitempty"`
	// Use is this call's number, from 1 to MaxCalls.
	Use       int       `json:"use"`
	MaxCalls  int       `json:"max_calls"`
	ExpiresAt time.Time `json:"expires_at"`
	// Same names the fields that had to equal those of the approved call.
	Same []string `json:"same,omitempty"`
	// Decisions are its approvals. They are omitted from a header that would be too long.
	Decisions []ReceiptDecision `json:"decisions,omitempty"`
}

// receiptGrant returns the grant that a ticket uses, or nil.
func receiptGrant(t approvals.Ticket) *ReceiptGrant {
	if !t.UsesGrant() {
		return nil
	}
	g := t.Grant
	out := &ReceiptGrant{ID: g.ID, Use: g.Used, MaxCalls: g.Terms.Calls, ExpiresAt: g.ExpiresAt.UTC(), Same: g.Same, Decisions: receiptDecisions(g.Approvals)}
	if g.Run != nil {
		out.Run = g.Run.Name
	}
	return out
}

// withoutDecisions returns a copy for a shortened receipt. g may be nil.
func (g *ReceiptGrant) withoutDecisions() *ReceiptGrant {
	if g == nil {
		return nil
	}
	short := *g
	short.Decisions = nil
	return &short
}

// grantBreach checks the grant data of an event against its own ticket. t is the ticket before the event.
func grantBreach(t approvals.Ticket, e approvals.Event) string {
	g := e.Data.Grant
	startsRun := t.Plan.Run != nil && e.Data.Reason == ""
	switch {
	case e.Type == approvals.EventExecuting && (g != nil || startsRun):
		return checkRunStart(t, g, e.At)
	case e.Type == approvals.EventGrantUsed && t.Plan.Run != nil && !t.Running(e.At):
		return "a run covered a call although it was not running"
	case e.Type == approvals.EventApproved && g != nil && g.ID == t.ID:
		return checkNewGrant(t, *g, e.At)
	case e.Type == approvals.EventApproved && g != nil:
		return checkGrantUse(t, *g, e.At)
	case e.Type == approvals.EventGrantUsed && !mayNumberUse(t, e.Data.GrantUse.Number, e.At):
		return "a standing approval was used although it had ended, or its uses are miscounted"
	case e.Type == approvals.EventExecuting && t.UsesGrant() && e.Data.Reason == "" && (t.Grant.Ended != nil || !e.At.Before(t.Grant.ExpiresAt)):
		return "the call was sent after its standing approval had ended"
	}
	return ""
}

// checkNewGrant checks that the full quorum approved at least what a grant allows.
func checkNewGrant(t approvals.Ticket, g approvals.Grant, at time.Time) string {
	offer := t.Plan.Grants
	if offer == nil || t.Grant != nil || g.Run != nil || g.Used != 0 || g.Scope != offer.Scope || !slices.Equal(g.Same, offer.Same) ||
		g.Terms.Calls > offer.MaxCalls || g.Terms.Duration > offer.MaxDuration || g.ExpiresAt.After(at.Add(g.Terms.Duration)) {
		return "the standing approval goes beyond what the rule offers"
	}
	for _, d := range g.Approvals {
		if d.Grant == nil || d.Grant.Calls < g.Terms.Calls || d.Grant.Duration < g.Terms.Duration {
			return fmt.Sprintf("%s did not approve the standing approval's terms", d.Person)
		}
	}
	return checkQuorum(t, g, "standing approval")
}

// checkRunStart checks that a run's grant is what its quorum approved.
func checkRunStart(t approvals.Ticket, g *approvals.Grant, at time.Time) string {
	scope := t.Plan.Run
	if scope == nil || g == nil || g.Run == nil || t.Grant != nil || g.ID != t.ID || g.Used != 0 || g.Scope != scope.Digest ||
		g.Terms.Calls > scope.MaxCalls || g.ExpiresAt.After(at.Add(scope.MaxDuration)) ||
		!slices.EqualFunc(g.Run.Rules, scope.Covers, func(rule string, c approvals.RunCover) bool { return rule == c.Rule }) {
		return "the run was started with another scope than was approved"
	}
	return checkQuorum(t, *g, "run")
}

// checkQuorum checks that the approvals of a grant were given on its ticket, and meet every stage.
func checkQuorum(t approvals.Ticket, g approvals.Grant, what string) string {
	for _, d := range g.Approvals {
		if !slices.ContainsFunc(t.Decisions, func(o approvals.Decision) bool { return reflect.DeepEqual(o, d) }) {
			return fmt.Sprintf("%s did not approve the %s's terms", d.Person, what)
		}
	}
	t.Decisions = g.Approvals
	for i, stage := range t.Plan.Stages {
		if !t.Tally(i, trailDirectory(t)).Met() {
			return fmt.Sprintf("the %s lacks the quorum of stage %q", what, stage.Name)
		}
	}
	return ""
}

// mayNumberUse reports whether a grant may give a call this number. grantLedger checks that a run repeats only the numbers
// of withdrawn calls.
func mayNumberUse(t approvals.Ticket, number int, at time.Time) bool {
	if !t.OwnsGrant() {
		return false
	}
	repeated := t.Plan.Run != nil && number >= 1 && number <= t.Grant.Used
	next := t.Grant.State(at) == approvals.GrantActive && number == t.Grant.Used+1
	return repeated || next
}

// checkGrantUse checks what a ticket says about the grant that covers it. grantLedger checks that the grant agrees.
func checkGrantUse(t approvals.Ticket, g approvals.Grant, at time.Time) string {
	offer, run := t.Plan.Grants, t.Plan.InRun
	notOffered := g.Run == nil && (offer == nil || !slices.Equal(g.Same, offer.Same))
	switch {
	case g.Run != nil && (run == nil || run.ID != g.ID || run.Digest != g.Scope || !slices.Contains(g.Run.Rules, t.Plan.Rule)):
		return "the call is outside the scope of its run"
	case t.Version != 1 || len(g.Approvals) == 0 || t.Plan.Action != approvals.ActionApprove || notOffered:
		return "the rule does not let a standing approval cover this call"
	case g.Ended != nil || !at.Before(g.ExpiresAt) || g.Used < 1 || g.Used > g.Terms.Calls:
		return "the call was approved by a standing approval that had ended"
	}
	for _, d := range g.Approvals {
		forRequester := d.For != "" && slices.Contains(t.Plan.Excluded, d.For)
		if slices.Contains(t.Plan.Excluded, d.Person) || forRequester {
			return fmt.Sprintf("%s counts as the requester, and approved the standing approval", d.Person)
		}
	}
	return ""
}

// grantLedger collects the grants and uses in a bundle, and compares them once all tickets are read.
type grantLedger struct {
	grants map[string]*grantRecord
	uses   []*useRecord
}

type grantRecord struct {
	scope   [sha256.Size]byte
	numbers map[string]int // of the uses, by ticket id
	endedAt time.Time
	run     *approvals.RunScope // nil for a standing approval
	// unproven is set if the ticket's events failed verification. That is already a finding.
	unproven bool
}

type useRecord struct {
	ticket, grant string
	number        int
	scope         [sha256.Size]byte
	sentAt        time.Time // of the last send intent under the grant
	withdrawn     bool

	kind                   string // "run" or "standing approval"
	rule, upstream, method string
}

// shown reports whether the approvers of a run were shown a use's rule, upstream and method.
func (u *useRecord) shown(run *approvals.RunScope) bool {
	return slices.ContainsFunc(run.Covers, func(c approvals.RunCover) bool {
		return c.Rule == u.rule && slices.Contains(c.Upstreams, u.upstream) && (len(c.Methods) == 0 || slices.Contains(c.Methods, u.method))
	})
}

// grantScope hashes what a use and its grant must have in common.
func grantScope(t approvals.Ticket) [sha256.Size]byte {
	g := *t.Grant
	g.Used = 0
	if g.Run != nil { // a run has several rules and upstreams
		t.Plan.Rule, t.Call.Upstream = "", ""
	}
	text, _ := json.Marshal([]any{g, t.Caller, t.Plan.Rule, t.Call.Upstream}) // these types always encode
	return sha256.Sum256(text)
}

// note records a replayed event. t is the ticket after it.
func (l *grantLedger) note(t approvals.Ticket, e approvals.Event) {
	if t.Grant == nil {
		return
	}
	own := l.grants[t.ID]
	switch {
	case e.Data.Grant != nil && t.OwnsGrant():
		l.add(t.ID, &grantRecord{scope: grantScope(t), numbers: make(map[string]int), run: t.Plan.Run})
	case e.Type == approvals.EventApproved && e.Data.Grant != nil:
		kind := "standing approval"
		if t.Grant.Run != nil {
			kind = "run"
		}
		l.uses = append(l.uses, &useRecord{
			ticket: t.ID, grant: t.Grant.ID, number: t.Grant.Used, scope: grantScope(t),
			kind: kind, rule: t.Plan.Rule, upstream: t.Call.Upstream, method: t.Call.Method,
		})
	case e.Type == approvals.EventGrantUsed && own != nil:
		own.numbers[e.Data.GrantUse.TicketID] = e.Data.GrantUse.Number
	case e.Type == approvals.EventGrantEnded && own != nil && e.Data.GrantEnd.State != approvals.GrantExhausted: // calls within the limit are still sent
		own.endedAt = e.At
	case e.Type == approvals.EventExecuting && t.UsesGrant() && e.Data.Reason == "":
		l.uses[len(l.uses)-1].sentAt = e.At
	case t.UsesGrant() && t.Withdrawn():
		l.uses[len(l.uses)-1].withdrawn = true
	}
}

func (l *grantLedger) add(id string, r *grantRecord) {
	if l.grants == nil {
		l.grants = make(map[string]*grantRecord)
	}
	l.grants[id] = r
}

// noteTrail records what the end of a ticket's trail means for the uses of its grant.
func (v *verification) noteTrail() {
	switch t := &v.trail; {
	case t.unreplayable:
		v.grants.add(t.stream, &grantRecord{unproven: true})
	case v.firstTicket == "":
		v.firstTicket = t.stream
	}
}

// retained reports whether retention may have deleted a ticket that is not in the bundle.
func (v *verification) retained(ticket string) bool {
	return v.report.Retained > 0 && (v.firstTicket == "" || ticket < v.firstTicket)
}

// checkGrantUses compares every use with its grant. A grant may be absent from a selection, or deleted by retention.
func (v *verification) checkGrantUses() {
	type place struct {
		grant  string
		number int
	}
	calls := make(map[place]int)
	for _, use := range v.grants.uses {
		if !use.withdrawn {
			calls[place{use.grant, use.number}]++
		}
		var detail string
		switch g := v.grants.grants[use.grant]; {
		case g == nil && (v.b.Manifest.Selection != "" || v.retained(use.grant)):
			v.report.GrantsAbsent++
		case g == nil:
			detail = "does not exist"
		case g.unproven:
		case g.scope != use.scope, g.run != nil && !use.shown(g.run):
			detail = "has another scope"
		case use.number < 1 || g.numbers[use.ticket] != use.number, calls[place{use.grant, use.number}] > 1:
			detail = "did not count it"
		case !g.endedAt.IsZero() && use.sentAt.After(g.endedAt):
			detail = "had ended when the call was sent"
		default:
			v.report.GrantUses++
		}
		if detail != "" {
			v.found(Finding{Class: ClassInvariant, Stream: use.ticket, Detail: fmt.Sprintf("its %s %.40q %s", use.kind, use.grant, detail)})
		}
	}
}
