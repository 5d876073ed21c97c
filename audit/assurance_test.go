package audit_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

func TestApprovalWithoutRequiredPasskeyIsABreach(t *testing.T) {
	t.Parallel()
	at := time.Unix(1_800_000_000, 0)
	ticket := approvals.Ticket{
		ID: "tkt_1", State: approvals.Pending, Digest: "d", ExpiresAt: at.Add(time.Hour),
		Plan: approvals.Plan{Action: approvals.ActionApprove, Stages: []approvals.Stage{{Name: "one", Assurance: approvals.AssurancePasskey}}},
	}
	said := func(d approvals.Decision) string {
		d.Person, d.Digest = "bo", "d"
		return audit.BreachOf(ticket, approvals.Event{Type: approvals.EventDecided, At: at, State: approvals.Pending, Data: approvals.Data{Decision: &d}}, 0).Detail
	}
	require.Contains(t, said(approvals.Decision{Verdict: approvals.Approve}), "bo decided without the assurance that the rule requires")
	require.Contains(t, said(approvals.Decision{Verdict: approvals.Approve, Assertion: &approvals.Assertion{Signature: []byte("x")}}), "signature is not valid")
	require.Empty(t, said(approvals.Decision{Verdict: approvals.Deny}), "a no needs none")
}
