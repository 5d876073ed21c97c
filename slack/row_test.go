package slack_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/slack"
)

func TestRowDecidesOnlyWhatItShowed(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)
	dir := approvals.Directory{People: map[string]approvals.Person{"bo": {Name: "bo"}}}
	stage := approvals.Stage{Name: "peer", Need: []approvals.ApproverSet{{From: []string{"bo"}, Approvals: 1}}, Denials: 1}
	opened, err := approvals.Submit(
		approvals.Submission{ID: "tkt_01k9w3e8q2h5v7n4c6d0x1r7q4", Caller: "bot", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}},
		approvals.Plan{Rule: "refunds", Action: approvals.ActionApprove, ExpiresIn: time.Hour, ExecuteWithin: time.Hour, Stages: []approvals.Stage{stage}},
		dir, now)
	require.NoError(t, err)
	bo := approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}
	approval := approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: opened.Ticket.Digest}
	row := slack.NewRow(slack.View{Ticket: opened.Ticket, Directory: dir, Now: now})

	tr, err := row.Decide(bo, approval, row.Proof())
	require.NoError(t, err)
	require.Equal(t, approvals.Approved, tr.Ticket.State)

	repeated, err := slack.NewRow(slack.View{Ticket: tr.Ticket, Directory: dir, Now: now}).Decide(bo, approval, row.Proof())
	require.NoError(t, err)
	require.True(t, repeated.Empty())

	_, err = row.Decide(bo, approval, "the proof of another row")
	require.ErrorContains(t, err, "changed after the list was opened")

	row.Approvable = false
	_, err = row.Decide(bo, approval, row.Proof())
	require.ErrorContains(t, err, "cannot be approved from a list")
}
