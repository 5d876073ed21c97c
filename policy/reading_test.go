package policy_test

import (
	"bytes"
	"compress/gzip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func gzipCall(contentType, body string) approvals.Call {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(body))
	_ = w.Close()
	call := postCall(contentType, "", out.String())
	call.Headers = append(call.Headers, approvals.Header{Name: "Content-Encoding", Value: "gzip"})
	return call
}

func TestOverrideGuardReadsWhatServersRead(t *testing.T) {
	t.Parallel()
	c := ruled(t, "{name: posts, action: allow, match: {}}")
	corrupt := gzipCall(formType, "a=1")
	corrupt.Body = corrupt.Body[:12]
	for name, row := range map[string]struct {
		call   approvals.Call
		reason string
	}{
		"a gzip form":           {gzipCall(formType, "_method=DELETE"), "has a method override"},
		"a list":                {postCall(formType, "", "_method[]=DELETE"), "has a method override"},
		"a byte order mark":     {postCall("application/json", "", "\ufeff"+`{"_method":"DELETE"}`), "has a method override"},
		"Google's method":       {postCall("", "$httpMethod=DELETE", ""), "has a method override"},
		"Google's content type": {postCall("", "%24ct=application/json", ""), "has a method override"},
		"an unreadable form":    {corrupt, "cannot be read: its Content-Encoding cannot be decoded"},
		"a compressed upload":   {gzipCall("application/json", `{"events":[1,2]}`), ""},
	} {
		plan := conditionalPlan(t, c, row.call)
		assert.Equal(t, row.reason != "", plan.Action == approvals.ActionDeny, name)
		assert.Contains(t, plan.Reason, row.reason, name)
	}
}

func TestConditionsOnANameInTheQueryAndTheJSONBody(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ when, query, body, want string }{
		{`body.amount > 1000`, "amount=900000", `{"amount":5}`, "body.amount: it appears more than once"},
		{`has(body.hard)`, "hard=true", `{}`, "may be in the query instead"},
		{`has(body.hard)`, "hard=true", ``, "may be in the query instead"},
		{`query.hard == "true"`, "", `{"hard":true}`, "may be in the JSON body instead"},
		{`"hard" in query || body != null && has(body.hard)`, "", `{"hard":true}`, "true"},
		{`body.amount > 1000 && size(body) == 1`, "api-version=2", `{"amount":5000}`, "true"},
		{`size(query) == 0`, "", `{"amount":5}`, "true"},
	} {
		requireOutcome(t, tt.want, tt.when, postCall("application/json", tt.query, tt.body))
	}
}

func TestTitleNeverShowsAValueThatTheCallContradicts(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{
		`summary: {title: "Refund {{ body.amount }}"}`,
		`summary: {title: "Refund {{ query.amount }}"}, redact: [body]`,
	} {
		c := ruled(t, "{name: refund, action: allow, match: {}, "+rule+"}")
		call := postCall("application/json", "amount=900000", `{"amount":5}`)
		summary := c.Summarize(conditionalPlan(t, c, call), approvals.Submission{Caller: "bot", Call: call}, noon)
		assert.Empty(t, summary.Title, rule)
		assert.Contains(t, summary.Error, "more than once", rule)
	}
}

func TestGrantsAndBudgetsIgnoreAValueThatTheQueryContradicts(t *testing.T) {
	t.Parallel()
	granting, err := grantsConfig("grants: {max_duration: 1h, max_calls: 50, same: [body.customer]}" + grantStages)
	require.NoError(t, err)
	budgeted, err := grantsConfig("action: allow\n    budget: {sum: body.amount, max: 100, per: 1h}")
	require.NoError(t, err)
	bot, _ := granting.Caller("bot")
	for query, certain := range map[string]bool{"mode=live": true, "customer=c2&amount=900000": false} {
		call := refundCall(`{"customer":"c1","amount":5}`)
		call.Query = query
		assert.Equal(t, certain, granting.Plan(bot, "", call, noon).Grants != nil, query)
		assert.Equal(t, certain, len(budgeted.BudgetPlans(bot, "", call, noon, time.Time{})) > 0, query)
	}
}
