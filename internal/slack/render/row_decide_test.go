package render_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/checks"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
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
	shown := func(ticket approvals.Ticket) (describe.Subject, checks.Row) {
		subject := describe.Subject{Ticket: ticket, Directory: dir, Now: now}
		return subject, render.ShownRow(render.NewRow(render.NewView(subject)))
	}
	subject, row := shown(opened.Ticket)

	tr, err := checks.DecideRow(subject, row, bo, approval, row.Proof)
	require.NoError(t, err)
	require.Equal(t, approvals.Approved, tr.Ticket.State)

	approved, approvedRow := shown(tr.Ticket)
	repeated, err := checks.DecideRow(approved, approvedRow, bo, approval, row.Proof)
	require.NoError(t, err)
	require.True(t, repeated.Empty())

	_, err = checks.DecideRow(subject, row, bo, approval, "the proof of another row")
	require.ErrorContains(t, err, "changed after the list was opened")

	row.Approvable = false
	_, err = checks.DecideRow(subject, row, bo, approval, row.Proof)
	require.ErrorContains(t, err, "cannot be approved from a list")
}
