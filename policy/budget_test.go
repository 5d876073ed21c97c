package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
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
		test.Add(policy.Recorded{TicketID: fmt.Sprint(hour), Caller: "bot", CreatedAt: noon.Add(time.Duration(hour) * time.Hour), Call: amountCall("2500")})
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
