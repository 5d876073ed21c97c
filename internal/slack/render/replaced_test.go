package render_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/slack/render"
)

// replacing returns the view of a ticket that has superseded another.
func replacing(v render.View, old approvals.Ticket) render.View {
	return render.Briefed(v, briefing.Of(briefing.Facts{Ticket: v.Ticket, Directory: v.Directory, Replaced: &old}))
}

func TestReplacedRequestSaysThatHiddenValuesWereNotCompared(t *testing.T) {
	t.Parallel()
	view := func(amount, account string, redact ...string) render.View {
		return pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
			s.Call.Body = []byte(`{"amount":` + amount + `,"account":"` + account + `"}`)
			s.Call.Query = "to=" + account
			s.Call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/json"}, {Name: "X-Account", Value: account}}
			p.Redact = redact
		})
	}
	for rule, want := range map[string]bool{"body.account": true, "query.to": true, "headers.x-account": true, "body.absent": false} {
		// The note must not reveal whether a hidden value has changed.
		for _, current := range []render.View{view("2", "b", rule), view("2", "a", rule), view("1", "a", rule), view("2", "b")} {
			v := replacing(current, view("1", "a", rule).Ticket)
			require.NoError(t, render.Lint(render.Card(v)))
			require.Equal(t, want, strings.Contains(cardText(t, v), "Hidden values were not compared"), rule)
		}
	}
}
