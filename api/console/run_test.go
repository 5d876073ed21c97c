package console_test

import (
	"crypto/sha256"
	"net/url"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

func TestRunIsApprovedAndStoppedInTheConsole(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, configuration+`
runs:
  - {name: deploy, callers: [payroll], covers: [hidden], max_calls: 7, stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]}
`)
	request := approvals.RunRequest{Command: []string{"./deploy.sh", "<b>"}, Show: "line 1\nline 2"}
	plan, dir := h.policy().PlanRun("payroll", "", "deploy", realTime()), h.policy().Directory()
	id := approvals.TicketID(uuid.Must(uuid.NewV7()))
	_, err := h.store.Submit(t.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: "payroll", Call: request.Call("deploy")}, Plan: plan, Directory: dir,
		Key: tickets.IdempotencyKey{Route: "POST /v1/runs", Key: id, Fingerprint: sha256.Sum256(nil)},
	})
	require.NoError(t, err)

	bo, path := h.as(t, "bo"), "/console/t/"+id
	page := bo.get(path).body
	require.Regexp(t, `(?s)Enforced.*Up to 7 calls within 1 h.*POST on billing, path /secrets.*Command \(stated by the requester\).*&lt;b&gt;.*line 1\nline 2`, page)
	require.NotContains(t, page, "as it is sent")
	require.NotContains(t, page, "byte for byte")
	require.NotContains(t, h.as(t, "ana").get(path).body, path+"/change")
	bo.post(path+"/decide", with(bo.form(id), "verdict", "approve"))

	_, err = h.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.StartRun(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll"}, approvals.RunStart{Nonce: "n", Command: request.Command}, dir, plan, now)
	})
	require.NoError(t, err)
	page = bo.get(path).body
	require.Regexp(t, `(?s)started the command.*The command is running.*0 of 7 calls used.*>Stop<`, page)
	require.NotContains(t, page, "Standing approval")
	require.NotContains(t, h.as(t, "vera").get(path).body, ">Stop<")

	bo.post(path+"/revoke", url.Values{})
	page = bo.get(path).body
	require.Contains(t, page, "it was stopped by bo")
	require.NotContains(t, page, ">Stop<")
}
