package render_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// These tests cover bugs that other approval systems have had.

func TestCardFitsManyApproverGroups(t *testing.T) {
	t.Parallel()
	_, client := workspace(t)
	for _, n := range []int{21, 50, 200} {
		v := pendingView(t, nil)
		stage := &v.Ticket.Plan.Stages[0]
		stage.Need = nil
		v.Ticket.Plan.Roster = nil
		for i := range n {
			person, group := fmt.Sprintf("p%03d", i), fmt.Sprintf("group-%03d", i)
			v.Directory.People[person] = approvals.Person{Name: person, Slack: fmt.Sprintf("U%08d", i)}
			v.Directory.Groups[group] = []string{person}
			stage.Need = append(stage.Need, approvals.ApproverSet{From: []string{group}, Approvals: 1})
		}
		m := render.Card(v)
		require.NoError(t, render.Lint(m), n)
		require.Contains(t, buttons(m), render.ActionApprove, n)
		_, err := client.Post(t.Context(), channel, m, webapi.PostOptions{})
		require.NoError(t, err, n)
	}
}

func TestHandlesAndBlockIDsContainNoNames(t *testing.T) {
	t.Parallel()
	ids := func(m render.Message) (out []string) {
		for _, b := range m.Blocks {
			out = append(out, b.ID())
		}
		return append(out, buttons(m)...)
	}
	plain := pendingView(t, nil)
	for _, name := range []string{"team:eu", "a|b", "cs.approve:x", `{"h":"x"}`, strings.Repeat("g", 300)} {
		v := pendingView(t, nil)
		v.Directory.Groups[name] = []string{"bo", "chen"}
		v.Ticket.Plan.Stages[0].Name, v.Ticket.Plan.Rule = name, name
		v.Ticket.Plan.Stages[0].Need[0].From = []string{name}
		v.Ticket.Plan.Roster[name] = []string{"bo", "chen"}
		require.Equal(t, ids(render.Card(plain)), ids(render.Card(v)), name)
		require.Equal(t, render.DenyModal(plain).PrivateMetadata, render.DenyModal(v).PrivateMetadata, name)
	}
}

func TestCardNeverReportsSuccessEarly(t *testing.T) {
	t.Parallel()
	all := states(t)
	for name, v := range all {
		text := render.Card(v).Text + textsOf(t, render.Card(v).Blocks).all()
		if v.Ticket.State != approvals.Succeeded {
			require.NotContains(t, text, "Succeeded", name)
		}
		if v.Ticket.State.Open() {
			require.Regexp(t, `^(Approval needed|Question open|Stage \d)`, text, name)
		}
		if v.Ticket.State == approvals.Approved {
			require.Regexp(t, `The call is (queued to be sent|scheduled for)`, text, name)
		}
	}
}

// Whether a card can approve must not depend on the answered questions, because the click is checked without them.
func TestE2EAnswersDoNotAffectApprovability(t *testing.T) {
	t.Parallel()
	for size := 4000; size < 9500; size += 250 {
		s := submission()
		s.Call.Body = []byte(strings.Repeat("x", size))
		for _, words := range []int{1, 100, 2000} {
			once, question := replied(t, asked(t, submitted(t, s, plan()), "Which ticket?"), strings.Repeat("a", words))
			without := viewOf(once, 0)
			with := without
			with.Answered = []approvals.Question{question}
			require.NoError(t, render.Lint(render.Card(with)))
			require.Equal(t, render.Offers(without, render.ActionApprove), render.Offers(with, render.ActionApprove), "%d bytes and an answer of %d", size, words)
			require.Equal(t, shownRequest(render.Card(without)), shownRequest(render.Card(with)))
		}
	}
}

func TestBreakGlassRequiresCompleteCard(t *testing.T) {
	t.Parallel()
	s := submission()
	s.Call.Body = []byte(strings.Repeat("x", 40_000))
	v := viewOf(submitted(t, s, breakable()), 0)
	require.Contains(t, textsOf(t, render.Card(v).Blocks).all(), "You must also read it there before you can break the glass.")
	require.False(t, render.Offers(v, render.ActionBreakGlass))
	v.Ticket.Plan.Redact = []string{"everything"}
	require.NotContains(t, buttons(render.Card(v)), render.ActionBreakGlass, "nobody can judge it from anywhere")
}

func TestACallOf64HeadersHasAWholeCardAndACallOf100AWholeReview(t *testing.T) {
	t.Parallel()
	headers := func(n, size int) func(*approvals.Submission, *approvals.Plan) {
		return func(s *approvals.Submission, _ *approvals.Plan) {
			s.Call.Headers = nil
			for i := range n {
				s.Call.Headers = append(s.Call.Headers, approvals.Header{Name: fmt.Sprintf("X-H%02d", i), Value: strings.Repeat("v", size)})
			}
		}
	}
	v := pendingView(t, headers(64, 40))
	require.NoError(t, render.Lint(render.Card(v)))
	require.True(t, render.Offers(v, render.ActionApprove))
	require.Equal(t, 64, strings.Count(shownRequest(render.Card(v)), "X-H"))
	v = pendingView(t, headers(100, 8192))
	requireReviewed(t, v)
	read, _ := readOf(render.NewReview(v))
	require.Equal(t, 100, strings.Count(read, strings.Repeat("v", 8192)))
}
