package audit_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// grantStory is a grant of ana and bo that covered one call, which was sent. The grant was then revoked.
type grantStory struct{ owner, use *story }

func newGrantStory(t *testing.T) grantStory {
	t.Helper()
	g := grantStory{&story{now: at}, &story{now: at}}
	sub, plan := submission()
	plan.Grants = &approvals.GrantOffer{MaxDuration: time.Hour, MaxCalls: 5, Same: []string{"path"}, Values: []string{`"/customers/42"`}}
	sub.ID = approvals.TicketID(uuid.UUID{1})
	g.owner.write(must(approvals.Submit(sub, plan, directory, at)))
	for stage, name := range []string{"ana", "bo"} {
		g.owner.write(must(g.owner.ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "slack"}, approvals.Decision{
			Person: name, Verdict: approvals.Approve, Stage: stage, Digest: g.owner.ticket.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 2},
		}, directory, at)))
	}
	sub.ID = approvals.TicketID(uuid.UUID{2})
	counted, covered, err := g.owner.ticket.UseGrant(must(approvals.Accept(sub, plan, directory)), at)
	require.NoError(t, err)
	g.owner.write(counted)
	g.use.write(covered.Open(at))
	g.use.write(must(g.use.ticket.Claim("w1", directory, plan, at)))
	g.use.write(must(g.use.ticket.BeginExecution(1, "w1", g.use.ticket.Digest, directory, plan, at.Add(time.Minute))))
	g.owner.write(must(g.owner.ticket.EndGrant(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"},
		approvals.GrantEnd{State: approvals.GrantRevoked, By: "ana"}, directory, at.Add(2*time.Minute))))
	return g
}

// rewrite changes the event of a type and signs the trail again, as a service with a bug would have written it.
func (s *story) rewrite(typ approvals.EventType, edit func(*approvals.Event)) {
	for i := range s.entries {
		if s.entries[i].Event.Type == typ {
			edit(&s.entries[i].Event)
		}
	}
	s.reseal(0)
}

func editGrant(edit func(*approvals.Grant)) func(*approvals.Event) {
	return func(e *approvals.Event) {
		e.Data.Grant = new(*e.Data.Grant)
		edit(e.Data.Grant)
	}
}

func TestUsesAreCheckedAgainstTheirGrant(t *testing.T) {
	t.Parallel()
	g := newGrantStory(t)
	report := evidenceOfTickets(g.owner, g.use).verify(t)
	require.Empty(t, report.Findings)
	require.EqualValues(t, 1, report.GrantUses)

	alone := evidenceOfTickets(g.use)
	require.Contains(t, findingsOf(alone.verify(t))[0], "does not exist")
	alone.manifest.Selection = "one ticket"
	require.True(t, alone.verify(t).OK())
	require.EqualValues(t, 1, alone.verify(t).GrantsAbsent)

	for want, tamper := range map[string]func(grantStory){
		"has another scope": func(g grantStory) {
			g.use.rewrite(approvals.EventApproved, editGrant(func(g *approvals.Grant) { g.Terms.Calls = 5 }))
		},
		"did not count it": func(g grantStory) {
			g.use.rewrite(approvals.EventApproved, editGrant(func(g *approvals.Grant) { g.Used = 2 }))
		},
		"had ended when the call was sent": func(g grantStory) {
			g.use.rewrite(approvals.EventExecuting, func(e *approvals.Event) { e.At = at.Add(3 * time.Minute) })
		},
		"counts as the requester": func(g grantStory) {
			g.use.rewrite(approvals.EventCreated, func(e *approvals.Event) { e.Data.Created.Plan.Excluded = []string{"ana"} })
		},
		"did not approve the standing approval's terms": func(g grantStory) {
			g.owner.rewrite(approvals.EventApproved, editGrant(func(g *approvals.Grant) { g.Terms.Calls = 5 }))
		},
		"lacks the quorum": func(g grantStory) {
			g.owner.rewrite(approvals.EventApproved, editGrant(func(g *approvals.Grant) { g.Approvals = g.Approvals[:1] }))
		},
		"miscounted": func(g grantStory) {
			g.owner.rewrite(approvals.EventGrantUsed, func(e *approvals.Event) { e.Data.GrantUse.Number = 2 })
		},
	} {
		g := newGrantStory(t)
		tamper(g)
		found := findingsOf(evidenceOfTickets(g.owner, g.use).verify(t))
		require.NotEmpty(t, found, want)
		require.Contains(t, found[0], want)
	}
}

func TestReceiptNamesTheGrant(t *testing.T) {
	t.Parallel()
	g := newGrantStory(t)
	last := g.use.entries[len(g.use.entries)-1]
	text := must(audit.NewReceipt(g.use.ticket, last.Event, last.Hash).Sign(signer, ""))
	r := must(audit.VerifyReceipt([]byte(text), public(signer)))
	require.Equal(t, g.owner.ticket.ID, r.Grant.ID)
	require.Equal(t, []int{1, 2, 2}, []int{r.Grant.Use, r.Grant.MaxCalls, len(r.Grant.Decisions)})
	require.Nil(t, audit.NewReceipt(g.owner.ticket, last.Event, last.Hash).Grant)
}
