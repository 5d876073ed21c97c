package webapi_test

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/slack/emulator"
)

const (
	handle   = "h_5f0c9c3e7f6e4b8aa1d2c07b94e61f38"
	ticketID = "tkt_01k9w3e8q2h5v7n4c6d0x1r7q4"
	channel  = "C01BILLING"
)

const emulatorToken wire.Secret = "xoxb-emulator" //nolint:gosec // the emulator's own

var start = time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)

// pendingView returns the view of a ticket that waits for one approval.
func pendingView(t *testing.T) render.View {
	t.Helper()
	dir := approvals.Directory{People: map[string]approvals.Person{"bo": {Name: "bo", Slack: "U02BO"}}}
	tr, err := approvals.Submit(approvals.Submission{
		ID: ticketID, Caller: "payroll-bot", Justification: "Customer asked for erasure",
		Call: approvals.Call{Upstream: "billing-admin", Method: "DELETE", Path: "/customers/42"},
	}, approvals.Plan{
		Rule: "delete-customer", Action: approvals.ActionApprove, PolicyDigest: "p1", UpstreamDigest: "u1",
		ExpiresIn: 24 * time.Hour, ExecuteWithin: 15 * time.Minute,
		Stages: []approvals.Stage{{Name: "security", Need: []approvals.ApproverSet{{From: []string{"bo"}, Approvals: 1}}, Denials: 1}},
	}, dir, start)
	require.NoError(t, err)
	return render.View{
		Ticket: tr.Ticket, Directory: dir, Now: start, Handle: handle,
		PublicURL: "https://countersign.example.com", BaseURL: "https://billing.internal/v1",
	}
}

// workspace starts a Slack emulator and a client for it.
func workspace(t *testing.T) (*emulator.Server, *webapi.Client) {
	t.Helper()
	emu := emulator.New(emulator.Config{Workspace: emulator.Demo()})
	srv := httptest.NewServer(emu)
	t.Cleanup(srv.Close)
	t.Cleanup(emu.Close)
	emu.SetBaseURL(srv.URL)
	client, err := webapi.New(webapi.Config{Token: emulatorToken, APIURL: srv.URL + "/api/", HTTP: srv.Client()})
	require.NoError(t, err)
	return emu, client
}
