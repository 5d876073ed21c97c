package console_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

func TestTicketPageShowsExhaustedBudget(t *testing.T) {
	t.Parallel()
	h := setup(t)
	caller, _ := h.policy().Caller("payroll")
	id := approvals.TicketID(uuid.Must(uuid.NewV7()))
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds"}
	plan := h.policy().Plan(caller, "", call, realTime())
	plan.OverBudget = &approvals.Budget{Rule: "small", Max: "20", Per: time.Hour}
	_, err := h.store.Submit(t.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: "payroll", Call: call},
		Plan:       plan, Directory: h.policy().Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	})
	require.NoError(t, err)
	require.Contains(t, h.as(t, "bo").get("/console/t/"+id).body, "This call would exceed a budget.</b> Without approval, rule <code>small</code> allows 20 calls per hour")
}
