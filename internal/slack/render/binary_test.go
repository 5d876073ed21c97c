package render_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

func TestE2EABinaryBodyIsShownAsItsHashAndCanBeApproved(t *testing.T) {
	t.Parallel()
	body := strings.Repeat("\x00\xff\x10x", 2<<20)
	v := pendingView(t, withBody(body))
	want := fmt.Sprintf("[binary, 8,388,608 bytes, SHA-256 %x]", sha256.Sum256([]byte(body)))
	require.Contains(t, shownRequest(render.Card(v)), want)
	require.True(t, render.Offers(v, render.ActionApprove))
	require.False(t, render.NeedsReview(v))
	require.Empty(t, render.NewReview(v).Obstacle())
	require.Equal(t, []describe.Piece{{Text: want}}, sheetOf(v).Body)
}

func TestACardSaysThatTheQueryAndTheBodyDisagree(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Query, s.Call.Body = "amount=900000", []byte(`{"amount":5}`)
	})
	require.Contains(t, accountOf(render.Card(v)), "1 name is in both the query and the body")
}

func TestACardShowsTheTextOfProtobufUnlessItIsRedacted(t *testing.T) {
	t.Parallel()
	card := func(redact ...string) string {
		return shownRequest(render.Card(pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			s.Call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/vnd.kubernetes.protobuf"}}
			s.Call.Body, p.Redact = []byte("k8s\x00\x12\x11\x1a\x0f\x1a\x0dcluster-admin"), redact
		})))
	}
	require.Contains(t, card(), "[text extracted from it")
	require.Contains(t, card(), `"cluster-admin"`)
	require.NotContains(t, card("body"), "cluster-admin")
	require.NotContains(t, card("body.roleRef"), "cluster-admin")
}

func TestACardShowsTheHeadersThatTheUpstreamSets(t *testing.T) {
	t.Parallel()
	v := pendingView(t, withBody("{}"))
	v.SetHeaders = map[string]string{"X-Mode": "live"}
	require.Contains(t, shownRequest(render.Card(v)), "X-Mode: live")
	require.Contains(t, sheetOf(v).Headers, describe.SheetHeader{Name: "X-Mode", Value: describe.Piece{Text: "live"}})
	require.True(t, render.Offers(v, render.ActionApprove))
}

func TestFinishedCardOfAPushNamesItsRefs(t *testing.T) {
	t.Parallel()
	s, p := submission(), plan()
	command := strings.Repeat("a", 40) + " " + strings.Repeat("b", 40) + " refs/heads/main\x00 report-status side-band-64k"
	s.Call = approvals.Call{
		Upstream: s.Call.Upstream, Method: "POST", Path: "/acme/site.git/git-receive-pack", Body: fmt.Appendf(nil, "%04x%s0000PACK\x00\x01", len(command)+4, command),
		Headers: []approvals.Header{{Name: "Content-Type", Value: "application/x-git-receive-pack-request"}},
	}
	closed := func() string {
		m := render.Card(viewOf(decided(t, submitted(t, s, p), "bo", approvals.Deny, "no"), 0))
		require.NoError(t, render.Lint(m))
		return textsOf(t, m.Blocks).all()
	}
	require.Contains(t, closed(), "Update branch main")
	require.Contains(t, closed(), "site.git")
	require.NotContains(t, closed(), "side-band")

	p.Redact = []string{"body.secret"}
	require.NotContains(t, closed(), "main", "the rule hides the body")
}
