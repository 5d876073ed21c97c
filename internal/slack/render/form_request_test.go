package render_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/form"
	"countersign/internal/slack/render"
)

func TestFormsSummaryTakesNothingOffTheCard(t *testing.T) {
	t.Parallel()
	summary := &approvals.Summary{Title: "Refund a charge"}
	for range 10 {
		summary.Fields = append(summary.Fields, approvals.SummaryField{Label: "Note", Value: strings.Repeat("n", 200)})
	}
	for _, size := range []struct{ members, length int }{{2, 5}, {12, 5}, {1, 3000}, {3, 2500}} {
		var members []string
		for n := range size.members {
			members = append(members, fmt.Sprintf(`"m%d":"%s"`, n, strings.Repeat("v", size.length)))
		}
		v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
			s.Call.Body = []byte("{" + strings.Join(members, ",") + "}")
		})
		v.Ticket.Plan.RequesterProof = approvals.OwnRequest("ana", "refund")
		without := render.Card(v)
		require.NotContains(t, textsOf(t, without.Blocks).all(), "Click Review", size)
		v.Ticket.Summary = summary
		card := render.Card(v)
		require.Equal(t, buttons(without), buttons(card), size)
		require.Contains(t, textsOf(t, card.Blocks).all(), "Refund a charge")
		require.Equal(t, size.members, strings.Count(textsOf(t, card.Blocks).all(), `"`+strings.Repeat("v", size.length)+`"`), size)
	}
}

func TestLongestMessageOfAFormFitsSlack(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("<\u202e😀", 1000)
	f := render.FormView{Title: long, Answer: form.Answer{Text: long, Download: true}, Again: true}
	for range 90 {
		f.Values = append(f.Values, form.Value{Label: long, Text: long})
	}
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Justification = strings.Repeat("w", 3000) })
	v.Ticket = decided(t, v.Ticket, "bo", approvals.Deny, strings.Repeat("c", 1000))
	v = render.WithForm(v, f)
	require.Empty(t, render.Lint(render.RequestNotice(v)))
	require.Empty(t, render.Lint(render.RequestLine(v)))
}

func TestRequesterReadsHowManyApprovalsAreNeeded(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	require.Regexp(t, `approvers: .* and \S+\. It still needs 2 approvals\.`, textsOf(t, render.RequestNotice(v).Blocks).all())
	v = viewOf(decided(t, v.Ticket, "bo", approvals.Approve, ""), 0)
	require.NotContains(t, textsOf(t, render.RequestNotice(v).Blocks).all(), "still needs")
}
