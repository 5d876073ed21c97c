package approvals_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func awaitingPreview(t *testing.T) approvals.Ticket {
	t.Helper()
	plan := twoStages()
	plan.Preview = &approvals.PreviewRequest{Path: "/customers/42"}
	return submit(t, plan, office())
}

func TestPreviewFailsWhenItsTimeIsUp(t *testing.T) {
	t.Parallel()
	tk := awaitingPreview(t)
	require.Equal(t, 5*time.Minute, tk.WakeAt.Sub(tk.CreatedAt))
	tk = must(t)(tk.Wake(office(), tk.WakeAt))
	require.False(t, tk.AwaitsPreview())
	require.Equal(t, "it could not be read in time", tk.ForApprovers().ShownPreview().Error)
}

func TestPreviewIsHiddenByDefaultAndShredded(t *testing.T) {
	t.Parallel()
	tk := must(t)(awaitingPreview(t).RecordPreview(client(), approvals.Preview{Summary: &approvals.Summary{Title: "Erase Acme"}}, start))
	require.Equal(t, "Erase Acme", tk.ForApprovers().ShownSummary().Title)
	require.Nil(t, tk.ShownPreview())
	require.Zero(t, tk.ShownSummary())

	stricter := tk
	stricter.Plan.Redact = append([]string{"body.name"}, tk.Plan.Redact...)
	require.Zero(t, stricter.ForApprovers().ShownSummary())

	tk.Call.Key = approvals.NewKey([32]byte{1}, false)
	tk = must(t)(must(t)(tk.Cancel(client(), "", start)).Shred(client(), "erasure", start))
	require.Nil(t, tk.Preview)
	require.NotEmpty(t, tk.PreviewDigest)
}

func TestOnlyAStrongETagIsAddedAsIfMatch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ etag, own, added, note string }{
		{`"v1"`, "", `"v1"`, "is sent with If-Match"},
		{`W/"v1"`, "", "", "not a strong one"},
		{`"a", "b"`, "", "", "not a strong one"},
		{"", "", "", "there is no ETag"},
		{`"v1"`, `"v1"`, "", "is sent with If-Match"},
		{`"v1"`, "*", "", "does not tie the call"},
	} {
		tk := must(t)(awaitingPreview(t).RecordPreview(client(), approvals.Preview{ETag: c.etag}, start))
		if tk.Call.Headers = nil; c.own != "" {
			tk.Call.Headers = []approvals.Header{{Name: "If-Match", Value: c.own}}
		}
		require.Equal(t, c.added, tk.AddedIfMatch(), c)
		require.Contains(t, tk.ForApprovers().PreviewNote(), c.note, c)
	}
}

func TestCallUnderAGrantHasNoPreview(t *testing.T) {
	t.Parallel()
	call := similarCall(func(_ *approvals.Submission, p *approvals.Plan, _ *approvals.Directory) {
		p.Preview = &approvals.PreviewRequest{Path: "/customers/42"}
	})
	fetch := approvals.FetchPreview{TicketID: useID}
	require.Contains(t, call.Open(start).Effects, fetch)

	_, covered, err := granted(t).UseGrant(call, after(2*time.Minute))
	require.NoError(t, err)
	tr := covered.Open(after(2 * time.Minute))
	require.Equal(t, approvals.Approved, tr.Ticket.State)
	require.NotContains(t, tr.Effects, fetch)

	tr, err = tr.Ticket.EndGrant(person("ana"), approvals.GrantEnd{State: approvals.GrantRevoked, By: "ana"}, office(), after(3*time.Minute))
	require.NoError(t, err)
	require.Contains(t, tr.Effects, fetch, "the reopened ticket needs people, and so a preview")
}
