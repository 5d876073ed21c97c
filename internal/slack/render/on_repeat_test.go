package render_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/slack/render"
)

func TestCardSaysThatTheCallIsSentOnRepeat(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) { p.OnRepeat = true })
	require.Equal(t, 1, strings.Count(pretty(t, render.Card(v)), "the call is sent only when they repeat it"))
	require.NotContains(t, pretty(t, render.Card(v)), "right after the last approval")
	require.NotContains(t, pretty(t, render.Card(render.WithWaitingRequester(v, true))), "only when they repeat it")

	v.Ticket.State, v.Ticket.ApprovedAt, v.Ticket.ExecuteBy = approvals.Approved, v.Now, v.Ticket.ExpiresAt
	require.Contains(t, pretty(t, render.Card(v)), "or is repeated before")
	require.NoError(t, render.Lint(render.RepeatNotice(v)))

	v.Ticket.State = approvals.Expired
	require.Contains(t, pretty(t, render.Card(v)), "not repeated in time")
}

func TestMultipartUploadMustBeApprovedWhileItsCommandWaits(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
		s.Call.Method, s.Call.Query, s.Call.Body, p.OnRepeat = "POST", "uploadId=a", []byte("<CompleteMultipartUpload/>"), true
	})
	require.Contains(t, pretty(t, render.Card(v)), "must be approved while the command waits")
	require.NotContains(t, pretty(t, render.Card(v)), "when they repeat it")

	v.Ticket.State, v.Ticket.ApprovedAt, v.Ticket.ExecuteBy = approvals.Approved, v.Now, v.Ticket.ExpiresAt
	require.Contains(t, pretty(t, render.Card(v)), "Another run needs a new approval")
	notice := render.RepeatNotice(v)
	require.NoError(t, render.Lint(notice))
	require.Contains(t, pretty(t, notice), "must be approved while the command waits")
	require.NotContains(t, pretty(t, notice), "Run the same command again")
}

func TestRepeatNoticeTellsAnAgentsOwnerOfNoCommand(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) { p.OnRepeat = true })
	v.Ticket.Metadata = toolcall.AgentMetadata()
	v.Ticket.State, v.Ticket.ApprovedAt, v.Ticket.ExecuteBy = approvals.Approved, v.Now, v.Ticket.ExpiresAt
	notice := render.RepeatNotice(v)
	require.NoError(t, render.Lint(notice))
	require.Contains(t, pretty(t, notice), "Have the agent repeat its call")
	require.NotContains(t, pretty(t, notice), "command")
}
