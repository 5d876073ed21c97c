package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
	"countersign/policy/backtest"
)

const askRule = `{name: ask, match: {path: "/customers/{id}"}, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}`

func budgetRule(name, budget string) string {
	return `{name: ` + name + `, match: {path: "/customers/{id}"}, action: allow, budget: {` + budget + `}}`
}

const dailySum = "sum: body.amount, max: 5000, per: 24h"

func amountCall(amount string) approvals.Call {
	return postCall("application/json", "", `{"amount":`+amount+`}`)
}

func budgetPlans(c *policy.Config, call approvals.Call) []approvals.Plan {
	bot, _ := c.Caller("bot")
	return c.BudgetPlans(bot, "", call, noon, time.Time{})
}

func TestBudgetAmounts(t *testing.T) {
	t.Parallel()
	c := ruled(t, budgetRule("small", dailySum), askRule)
	for amount, want := range map[string]string{"999": "999", "0": "0", "19.99": "19.99", "1e3": "1000"} {
		require.Equal(t, want, budgetPlans(c, amountCall(amount))[0].Budget.Amount)
		require.Equal(t, "ask", conditionalPlan(t, c, amountCall(amount)).Rule, "Plan alone never spends a budget")
	}
	for _, amount := range []string{"-1", "-0.01", `"5"`, "null", "true", "[1]", "1e300", "1e-300", `1,"amount":2`, `1,"Amount":2`, "{"} {
		require.Empty(t, budgetPlans(c, amountCall(amount)), amount)
	}
	form := ruled(t, budgetRule("small", "sum: form.amount, max: 49.50, per: 1h"), askRule)
	require.Equal(t, approvals.Budget{Rule: "small", Sum: "form.amount", Max: "49.5", Per: time.Hour, Amount: "12.5"},
		*budgetPlans(form, postCall(formType, "", "amount=12.5"))[0].Budget)
	for _, body := range []string{"", "amount=-1", "amount=1e3", "amount=0x10", "amount=1&amount=2"} {
		require.Empty(t, budgetPlans(form, postCall(formType, "", body)), body)
	}
}

func TestBudgetPlansRespectOtherRules(t *testing.T) {
	t.Parallel()
	c := ruled(t, `{name: closed, match: {path: /customers/vip}, action: deny}`,
		budgetRule("small", dailySum), budgetRule("few", "calls: 2, per: 1h"), askRule)
	plans := budgetPlans(c, amountCall("5"))
	require.Equal(t, []string{"5", "1"}, []string{plans[0].Budget.Amount, plans[1].Budget.Amount})
	for _, path := range []string{"/customers/vip", "/customers/VIP", "/customers/1/", "/other"} {
		call := amountCall("5")
		call.Path = path
		require.Empty(t, budgetPlans(c, call), path)
	}
	bot, _ := c.Caller("bot")
	require.Empty(t, c.BudgetPlans(bot, "", amountCall("5"), noon, noon.Add(time.Hour)), "a scheduled call")
}

func TestBudgetIsRecheckedBeforeTheSend(t *testing.T) {
	t.Parallel()
	c := ruled(t, budgetRule("small", dailySum), askRule)
	counted := approvals.Ticket{Caller: "bot", Call: amountCall("5"), CreatedAt: noon, Plan: budgetPlans(c, amountCall("5"))[0]}
	for rule, want := range map[string]string{
		budgetRule("small", dailySum):                                    "small",
		budgetRule("small", "sum: body.amount, max: 6000, per: 12h"):     "small",
		budgetRule("small", "sum: body.amount, max: 4000, per: 24h"):     "ask",
		budgetRule("small", "sum: body.amount, max: 5000, per: 48h"):     "ask",
		budgetRule("small", "sum: body.amount * 2, max: 5000, per: 24h"): "ask",
		budgetRule("other", dailySum):                                    "ask",
	} {
		require.Equal(t, want, ruled(t, rule, askRule).Today(counted).Rule, rule)
	}
	counted.Plan = conditionalPlan(t, c, counted.Call)
	require.Equal(t, "ask", c.Today(counted).Rule, "a ticket that was not counted")
}

func TestExplainBudget(t *testing.T) {
	t.Parallel()
	c, err := ruled(t, budgetRule("small", dailySum), askRule).WithBudgetsUsed(map[string]string{"small": "4500"})
	require.NoError(t, err)
	bot, _ := c.Caller("bot")
	for _, tt := range []struct {
		amount, rule, step string
		notBefore          time.Time
	}{
		{amount: "500", rule: "small", step: "within the budget: the limit is 5000 of body.amount per 24h, 4500 is used, and this call adds 500"},
		{amount: "501", rule: "ask", step: "the call would exceed the budget"},
		{amount: "-1", rule: "ask", step: "the amount is negative"},
		{amount: "1", rule: "ask", step: "not_before", notBefore: noon.Add(time.Hour)},
	} {
		e := c.ExplainSubmit(bot, "", amountCall(tt.amount), noon, tt.notBefore)
		require.Equal(t, tt.rule, e.Plan.Rule)
		require.Contains(t, e.Steps[0].String(), tt.step)
	}
	_, err = c.WithBudgetsUsed(map[string]string{"ask": "1"})
	require.ErrorContains(t, err, `no rule "ask" with a budget`)
	_, err = c.WithBudgetsUsed(map[string]string{"small": "-1"})
	require.ErrorContains(t, err, "must be a number")
}

func TestFixtureWithBudget(t *testing.T) {
	t.Parallel()
	const call = "call: {caller: bot, upstream: billing, method: POST, path: /customers/1, body: {amount: 999}}"
	f, err := policy.ParseFixture("f.yaml", []byte(`cases:
  - {name: unused, expect: {rule: small, verdict: approved}, `+call+`}
  - {name: used up, budget_used: {small: 4001.5}, expect: {action: deny, reason: the budget of rule "small" is used up}, `+call+`}
  - {name: typo, budget_used: {smal: 1}, expect: {rule: small}, `+call+`}`))
	require.NoError(t, err)
	results := f.Run(ruled(t, budgetRule("small", dailySum)))
	require.Empty(t, results[0].Differences)
	require.Empty(t, results[1].Differences)
	require.Equal(t, "budget_used", results[2].Differences[0].Field)
}

func TestBacktestCountsBudgetsInOrder(t *testing.T) {
	t.Parallel()
	test := policy.NewBacktest(policy.BacktestConfig{
		Candidate: ruled(t, budgetRule("small", dailySum), askRule), Current: ruled(t, "{name: all, action: allow, match: {}}"),
	})
	for _, hour := range []int{25, 24, 2, 1, 0} { // latest first, as the store returns them
		test.Add(backtest.Recorded{TicketID: fmt.Sprint(hour), Caller: "bot", CreatedAt: noon.Add(time.Duration(hour) * time.Hour), Call: amountCall("2500")})
	}
	report := test.Report()
	require.Equal(t, []int{5, 4}, []int{report.Calls, report.Same})
	require.Equal(t, []string{"2"}, report.Changes[0].Examples)
	require.Equal(t, report, test.Report())
}

func TestBudgetMistakes(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		budgetRule("a", "calls: 1"):                                                                      "per",
		budgetRule("a", "sum: body.amount, per: 1h"):                                                     "needs calls, or sum and max",
		budgetRule("a", dailySum+", calls: 1"):                                                           "not both",
		budgetRule("a", "sum: body.amount, max: -5, per: 1h"):                                            "above 0",
		budgetRule("a", "sum: body.amount > 1, max: 5, per: 1h"):                                         "must give a number",
		budgetRule("a", "sum: bdy.amount, max: 5, per: 1h"):                                              "unknown name",
		budgetRule("a", "sum: vars.n, max: 5, per: 1h"):                                                  `no variable "n"`,
		strings.Replace(budgetRule("a", dailySum), "allow", "deny", 1):                                   "only to rules with action: allow",
		"{name: a, match: {methods: [GET]}, action: allow, record: access, budget: {calls: 1, per: 1h}}": "opens none",
		strings.Replace(askRule, "stages", "budget: {calls: 1, per: 1h}, stages", 1):                     "only to rules with action: allow",
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(ruledSections([]string{rule}))), getenv)
		require.ErrorContains(t, err, want, rule)
	}
}

func TestBudgetInheritsTheSummaryAndWhatItHides(t *testing.T) {
	t.Parallel()
	const summary = `, redact: [body.note], summary: {title: "Pay {{ body.amount }}", fields: {Note: body.note, Card: body.card}}}`
	c := ruled(t, strings.TrimSuffix(budgetRule("small", dailySum), "}")+", redact: [body.card]}", strings.TrimSuffix(askRule, "}")+summary)
	bot, _ := c.Caller("bot")
	e := c.Explain(bot, "", postCall("application/json", "", `{"amount":5,"note":"private","card":"4242"}`), noon)
	require.Equal(t, "small", e.Plan.Rule)
	shown := approvals.Ticket{Plan: e.Plan, Summary: e.Summary}.ShownSummary()
	require.Equal(t, "Pay 5", shown.Title)
	require.Equal(t, []approvals.SummaryField{{Label: "Note", Value: "[redacted]"}, {Label: "Card", Value: "[redacted]"}}, shown.Fields)

	c = ruled(t, budgetRule("small", dailySum), strings.TrimSuffix(askRule, "}")+", sensitive: true"+summary)
	require.Nil(t, c.Explain(bot, "", amountCall("5"), noon).Summary, "the budget's rule is not sensitive")
}

func TestExplainAndBacktestGiveAFormNoBudgetAndNoGrant(t *testing.T) {
	t.Parallel()
	text := strings.Replace(formsConfig, "action: allow}", "action: allow, budget: {calls: 5, per: 24h}}", 1)
	text = strings.Replace(text, "{name: refund, match", "{name: refund, grants: {same: [body.amount], max_duration: 1h, max_calls: 5}, match", 1)
	explain := func(text string) (*policy.Config, policy.Explanation, approvals.Call) {
		c, err := policy.Parse("config.yaml", []byte(text), getenv)
		require.NoError(t, err)
		caller, _ := c.Caller("backoffice")
		call := amountCall("5")
		call.Path = "/refunds"
		return c, c.ExplainSubmit(caller, "ana", call, noon, time.Time{}), call
	}
	_, e, _ := explain(text)
	require.Equal(t, "refund", e.Plan.Rule)
	require.Nil(t, e.Plan.Grants)
	require.Contains(t, e.Steps[0].Why, "a budget never covers a form's call")
	_, e, _ = explain(formsConfig)
	require.Contains(t, e.Problem, "refused unless a rule asks approvers")

	c, e, call := explain(strings.Replace(text, "name: backoffice, ", "name: backoffice, key_sha256: "+keyHash+", ", 1))
	require.Equal(t, "small", e.Plan.Rule, "a program can have the key")
	require.Contains(t, e.Steps[0].Why, "but a budget never covers a form's call")
	caller, _ := c.Caller("backoffice")
	plan := c.Plan(caller, "ana", call, noon)
	plan.RequesterProof, plan.Grants = approvals.OwnRequest("ana", "refund"), nil
	test := policy.NewBacktest(policy.BacktestConfig{Candidate: c})
	test.Add(backtest.Recorded{TicketID: "1", Caller: "backoffice", OnBehalfOf: "ana", CreatedAt: noon, Call: call, Plan: plan})
	require.Equal(t, 1, test.Report().Same)
}
