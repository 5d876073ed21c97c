package invariants_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/invariants"
	"countersign/db/tickets"
)

func (w *world) submitWithGrants() string {
	w.Helper()
	id := approvals.TicketID(uuid.Must(uuid.NewV7()))
	_, err := w.store.Submit(w.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: "payroll-bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}},
		Plan: approvals.Plan{
			Rule: "refund", Action: approvals.ActionApprove, PolicyDigest: "p", UpstreamDigest: "u", ExpiresIn: time.Hour, ExecuteWithin: time.Hour,
			Stages: []approvals.Stage{{Name: "security", Denials: 1, Need: []approvals.ApproverSet{{From: []string{"security"}, Approvals: 1}}}},
			Grants: &approvals.GrantOffer{MaxDuration: time.Hour, MaxCalls: 5},
		},
		Directory: directory, Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	})
	require.NoError(w, err)
	return id
}

func TestE2EUsesAreCheckedAgainstTheirGrant(t *testing.T) {
	t.Parallel()
	w := setup(t)
	ana, revoked := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, approvals.GrantEnd{State: approvals.GrantRevoked, By: "ana"}
	owner := w.submitWithGrants()
	w.advance(owner, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		terms := &approvals.GrantTerms{Duration: time.Hour, Calls: 5}
		return x.Decide(ana, approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest, Grant: terms}, directory, now)
	})
	early, late := w.submitWithGrants(), w.submitWithGrants()
	w.send(early)
	w.sign()
	require.Empty(t, w.check(time.Hour).Findings)

	// A revocation that misses a use, as a faulty store would record it.
	w.advance(owner, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.EndGrant(ana, revoked, directory, now)
	})
	w.send(late)
	w.sign()
	uncovered := func(id string) invariants.Finding {
		return invariants.Finding{Promise: audit.Unapproved, Ticket: id, Detail: "its standing approval or run does not cover it"}
	}
	require.Equal(t, []invariants.Finding{uncovered(late)}, w.check(time.Hour).Findings)

	w.sql(`DELETE FROM audit_events WHERE ticket_id = $1 AND type = 'ticket.grant_used'`, owner)
	require.Contains(t, w.check(time.Hour).Findings, uncovered(early))
}
