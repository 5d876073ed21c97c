package audit_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// previewedTrail returns the events of a ticket that is created, previewed and approved.
func previewedTrail(t *testing.T) []approvals.Event {
	t.Helper()
	plan := approvals.Plan{
		Action: approvals.ActionApprove, ExpiresIn: time.Hour, ExecuteWithin: time.Hour, Preview: &approvals.PreviewRequest{Path: "/a"},
		Stages: []approvals.Stage{{Name: "one", Denials: 1, Need: []approvals.ApproverSet{{From: []string{"bo"}, Approvals: 1}}}},
	}
	call := approvals.Call{Upstream: "billing", Method: "DELETE", Path: "/a"}
	created, err := approvals.Submit(approvals.Submission{ID: approvals.TicketID(uuid.Nil), Caller: "bot", Call: call}, plan, directory, at)
	require.NoError(t, err)
	bo := approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}
	approval := approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: created.Ticket.Digest}
	_, err = created.Ticket.Decide(bo, approval, directory, at)
	require.ErrorContains(t, err, "the preview is still being read")
	previewed, err := created.Ticket.RecordPreview(approvals.Actor{Kind: approvals.ActorWorker, Name: "w1"}, approvals.Preview{}, at)
	require.NoError(t, err)
	approved, err := previewed.Ticket.Decide(bo, approval, directory, at)
	require.NoError(t, err)
	return created.Then(previewed).Then(approved).Events
}

func TestPreviewComesOnceAndBeforeApprovals(t *testing.T) {
	t.Parallel()
	events := previewedTrail(t)
	require.Empty(t, audit.Judge(events))

	skipped := audit.Judge(slices.Delete(slices.Clone(events), 1, 2))
	require.NotEmpty(t, skipped)
	require.Equal(t, "bo approved before the preview was recorded", skipped[0].Detail)

	replaced := audit.Judge(slices.Insert(slices.Clone(events), 3, events[1]))
	require.NotEmpty(t, replaced)
	require.Equal(t, audit.Altered, replaced[0].Promise)
}
