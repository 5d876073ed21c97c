package render_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

// withChanges adds a preview with n changes of a text, as approvers see it.
func withChanges(v render.View, n int, text string) render.View {
	v.Ticket.Plan.Preview = &approvals.PreviewRequest{Path: "/refunds"}
	changes := slices.Repeat([]approvals.FieldChange{{Name: text, Old: text, New: text}}, n)
	v.Ticket.Preview = &approvals.Preview{Compared: true, Changes: changes, Redactions: len(v.Ticket.Plan.Redact)}
	v.Ticket = v.Ticket.ForApprovers()
	return v
}

func TestChangesThatDoNotFitNeedTheFullView(t *testing.T) {
	t.Parallel()
	v := refundView(t, "{"+refundFields+"}", func(*approvals.Submission, *approvals.Plan) {})
	require.True(t, render.Offers(withChanges(v, 10, "a"), render.ActionApprove))
	require.True(t, render.NeedsReview(withChanges(v, 11, "a")))
}

func TestE2EAnyPreviewFitsOnACardAsText(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 5000)
	v := refundView(t, `{"note":"`+long[:980]+`"}`, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Path, s.Justification, s.OnBehalfOf, s.Callback.URL = "/"+long[:400], long, long, "https://"+long
		s.Summary.Title = long[:120]
		s.Summary.Fields = slices.Repeat([]approvals.SummaryField{{Label: long[:40], Value: long[:200]}}, 10)
	})
	v.Ticket.Questions, v.Answered = 2, []approvals.Question{{Person: "bo", Text: long, Answer: long}, {Person: "bo", Text: long, Answer: long}}
	v.Ticket.Stalled = &approvals.Stall{Reason: long}
	for _, text := range append(spoofs(t), long[:38], long[:200], strings.Repeat("👍", 200)) {
		card := render.Card(withChanges(v, 40, text))
		require.NoError(t, render.Lint(card), "%q", text)
		require.NotContains(t, textsOf(t, card.Blocks).all(), "\u202e")
	}
}
