package console

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestPreviewSaysThatItCannotCompare(t *testing.T) {
	t.Parallel()
	note := func(method string, p approvals.Preview) string {
		ticket := approvals.Ticket{Call: approvals.Call{Method: method}, Plan: approvals.Plan{Preview: &approvals.PreviewRequest{}}, Preview: &p}
		return previewOf(ticket.ForApprovers()).Note
	}
	require.Contains(t, note("PATCH", approvals.Preview{}), "cannot be compared")
	require.NotContains(t, note("PATCH", approvals.Preview{Compared: true}), "compared")
	require.NotContains(t, note("PATCH", approvals.FailedPreview(500)), "compared")
	require.NotContains(t, note("DELETE", approvals.Preview{}), "compared")
}
