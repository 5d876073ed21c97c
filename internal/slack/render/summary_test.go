package render_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

const refundTitle = "Refund 42.00 EUR to cus_7"

// refundView returns a pending ticket whose summary shows the amount, the customer and the charge.
func refundView(t *testing.T, body string, edit func(*approvals.Submission, *approvals.Plan)) render.View {
	t.Helper()
	return pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
		s.Call.Method, s.Call.Path, s.Call.Query, s.Call.Body = "POST", "/refunds", "", []byte(body)
		s.Summary = &approvals.Summary{
			Title: refundTitle, Fields: []approvals.SummaryField{{Label: "Charge", Value: "ch_1"}},
			Shows: [][]string{{"body", "amount"}, {"body", "customer"}, {"body", "charge"}, {"form", "amount"}},
		}
		if edit != nil {
			edit(s, p)
		}
	})
}

const refundFields = `"amount":4200,"customer":"cus_7","charge":"ch_1"`

func TestSummaryAppearsInEveryMessage(t *testing.T) {
	t.Parallel()
	v := refundView(t, "{"+refundFields+"}", nil)
	card := render.Card(v)
	golden(t, "card_summary", map[string]any{"text": card.Text, "blocks": card.Blocks})
	require.True(t, render.ShowsAll(v))
	require.Contains(t, string(card.JSON()), refundTitle+` · Charge: ch_1 · Requested by payroll-bot for ana · fingerprint`, "the confirm dialog")
	closed := viewOf(approved(t, v.Ticket, "bo", "chen"), 0)
	for name, m := range map[string]render.Message{
		"card": card, "closed": render.Card(closed), "plain": render.Plain(v), "outcome": render.OutcomeNotice(closed), "reminder": render.Reminder(v, 1),
	} {
		require.NoError(t, render.Lint(m), name)
		require.Contains(t, m.Text, refundTitle, name)
	}
	for name, shown := range map[string]any{
		"home": render.Home(render.HomeTab{Waiting: []render.HomeItem{{View: v}}}), "list": render.Single(render.HomeItem{View: v}, start).Blocks,
		"deny": render.DenyModal(v), "full view": render.NewReview(v).Modal(reviewHandle, 1, render.ReviewOnly),
	} {
		require.Contains(t, textsOf(t, shown).all(), refundTitle, name)
	}
}

func TestFieldsThatTheSummaryLeavesOutAreShownOrNeedTheFullView(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range 11 {
		fmt.Fprintf(&many, `,"f%d":1`, i)
	}
	for _, tt := range []struct {
		name, body, want string
		edit             func(*approvals.Submission, *approvals.Plan)
		oneClick         bool
	}{
		{
			name: "few", body: "{" + refundFields + `,"to":{"iban":"DE02","a.b":[]},"Amount":9}`, oneClick: true,
			want: "to.iban: \"DE02\"\nto.\"a.b\": []\nAmount: 9",
		},
		{name: "many", body: "{" + refundFields + many.String() + "}", want: "The summary leaves out 11 fields."},
		{name: "long", body: "{" + refundFields + `,"note":"` + strings.Repeat("x", 2000) + `"}`, want: "The summary leaves out 1 field."},
		{name: "no fields", body: "drop everything", want: "\n\ndrop everything", oneClick: true},
		{
			name: "form", body: "amount=4200&to=J%C3%BCrgen+K", want: "to = Jürgen K", oneClick: true,
			edit: func(s *approvals.Submission, _ *approvals.Plan) {
				s.Call.Headers[0].Value = "application/x-www-form-urlencoded"
			},
		},
		{
			name: "redacted", body: "{" + refundFields + `,"ssn":"canary"}`, want: `ssn: "[redacted]"`, oneClick: true,
			edit: func(s *approvals.Submission, p *approvals.Plan) {
				p.Redact, s.Summary.Redactions = []string{"body.ssn"}, 1
			},
		},
		{
			name: "title too long once escaped", body: "{" + refundFields + "}", want: "amount: 4200", oneClick: true,
			edit: func(s *approvals.Submission, _ *approvals.Plan) {
				s.Summary.Title = strings.Repeat("\u202e", 40) + refundTitle
			},
		},
		{
			name: "long header", body: "{" + refundFields + "}", want: "too long to show here",
			edit: func(s *approvals.Submission, _ *approvals.Plan) {
				s.Call.Headers[0].Value = strings.Repeat("x", 12_000)
			},
		},
		{
			name: "failed", body: "{" + refundFields + "}", want: "*The summary could not be shown* (body.x: no such field)", oneClick: true,
			edit: func(s *approvals.Submission, _ *approvals.Plan) {
				s.Summary = &approvals.Summary{Error: "body.x: no such field"}
			},
		},
		{
			name: "redacted later", body: `{"customer":"canary"}`, want: "the policy redacts more", oneClick: true,
			edit: func(s *approvals.Submission, p *approvals.Plan) {
				s.Summary.Title, p.Redact = "canary", []string{"body.customer"}
			},
		},
	} {
		v := refundView(t, tt.body, tt.edit)
		card := render.Card(v)
		require.NoError(t, render.Lint(card), tt.name)
		require.Contains(t, textsOf(t, card.Blocks).all(), tt.want, tt.name)
		require.NotContains(t, string(card.JSON()), "canary", tt.name)
		require.Equal(t, tt.oneClick, render.Offers(v, render.ActionApprove), tt.name)
		require.Equal(t, !tt.oneClick, render.NeedsReview(v), tt.name)
	}
}

func TestE2ESummaryValuesStayText(t *testing.T) {
	t.Parallel()
	with := func(text string) render.View {
		return refundView(t, "{"+refundFields+"}", func(s *approvals.Submission, _ *approvals.Plan) {
			s.Summary.Title, s.Summary.Fields = "Pay "+text, nil
			for range 10 {
				s.Summary.Fields = append(s.Summary.Fields, approvals.SummaryField{Label: strings.Repeat("l", 40), Value: text})
			}
		})
	}
	harmless := mrkdwnOf(t, []render.View{with("harmless")})
	for _, text := range append(spoofs(t), strings.Repeat("<", 200), strings.Repeat("👍", 200)) {
		v := with(text)
		require.Equal(t, harmless, mrkdwnOf(t, []render.View{v}), "%q", text)
		for _, m := range messagesOf(v) {
			require.NoError(t, render.Lint(m), "%q", text)
		}
		require.NotContains(t, strings.TrimSuffix(render.Card(v).Text, ". Waiting for <@U02BO>, <@U02CHEN>"), "<")
		require.NotContains(t, textsOf(t, render.Card(v).Blocks).all(), "\u202e")
	}
}

func TestTheLargestSummaryFitsOnACard(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 5000)
	v := refundView(t, `{"note":"`+long[:980]+`"}`, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Path, s.Justification, s.OnBehalfOf, s.Callback.URL = "/"+long[:400], long, long, "https://"+long
		s.Summary.Title, s.Summary.Fields = long[:120], nil
		for range 10 {
			s.Summary.Fields = append(s.Summary.Fields, approvals.SummaryField{Label: long[:40], Value: long[:200]})
		}
	})
	v.Ticket.Questions, v.Answered = 2, []approvals.Question{{Person: "bo", Text: long, Answer: long}, {Person: "bo", Text: long, Answer: long}}
	v.Ticket.Stalled = &approvals.Stall{Reason: long}
	require.NoError(t, render.Lint(render.Card(v)))
}

func TestCallsAreLaidOutForReading(t *testing.T) {
	t.Parallel()
	const body = `{"a":[1,{"b":"x, {y}\""}],"a":{}}`
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Path, s.Call.Query, s.Call.Body = "/kunden/m%C3%BCller%2F1/%D0%B0dmin", "to=a%40b.example%26c", []byte(body)
	})
	card := render.Card(v)
	require.Contains(t, inOrder(t, card.Blocks), "/kunden/müller%2F1/%D0%B0dmin?to=a@b.example%26c\n")
	require.Contains(t, shownRequest(card), "{\n  \"a\": [\n    1,\n    {\n      \"b\": \"x, {y}\\\"\"\n    }\n  ],\n  \"a\": {}\n}")
	require.Contains(t, card.Text, "/kunden/müller")
	full := textsOf(t, render.NewReview(v).Modal(reviewHandle, 1, render.ReviewOnly)).all()
	require.Contains(t, full, "/kunden/m%C3%BCller%2F1/")
	require.Contains(t, full, body)

	tall := pendingView(t, withBody("["+strings.Repeat("1,", 100)+"2]"))
	requireReviewed(t, tall)
	require.Less(t, strings.Count(shownRequest(render.Card(tall)), "\n"), 20)
}

func TestOrdinaryTextIsNotSpelledOut(t *testing.T) {
	t.Parallel()
	for _, text := range []string{family, "\u2764\ufe0f", "می\u200cخواهم", "क्\u200dष", "10\u00a0€", "oui\u202f!"} {
		require.Equal(t, text, describe.Spelled(text))
		require.Contains(t, shownRequest(render.Card(pendingView(t, withBody(`{"a":"`+text+`"}`)))), text)
	}
	for _, text := range []string{"pay\u200cpal", "1\u200c0", "می\u200c\u200cخ", "می\u200c", "\u200cمی", "a\u200bb"} {
		require.Contains(t, describe.Spelled(text), `\u200`, "%+q", text)
	}
}
