package invariants_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/invariants"
	"countersign/db/tickets"
)

func TestAccountThatCountedTwiceIsAWarningAndStillVerifies(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := approvals.TicketID(uuid.Must(uuid.NewV7()))
	_, err := w.store.Submit(t.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: "payroll-bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}},
		Plan: approvals.Plan{
			Rule: "pair", Action: approvals.ActionApprove, PolicyDigest: "p", UpstreamDigest: "u", ExpiresIn: time.Hour, ExecuteWithin: time.Hour,
			Stages: []approvals.Stage{{Name: "pair", Denials: 1, Need: []approvals.ApproverSet{{From: []string{"security"}, Approvals: 2}}}},
		},
		Directory: directory, Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	})
	require.NoError(t, err)
	for _, name := range []string{"ana", "bo"} {
		w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			actor := approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "slack", Ref: "T0/U0ANA"}
			return x.Decide(actor, approvals.Decision{Person: name, Verdict: approvals.Approve, Digest: x.Digest}, directory, now)
		})
	}
	w.send(id)
	w.sign()
	report := w.check(time.Hour)
	require.Empty(t, report.Findings)
	require.Equal(t, []invariants.Finding{{Ticket: id, Detail: "the Slack account U0ANA counted twice, as ana and as bo"}}, report.Warnings)
}
