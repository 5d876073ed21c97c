package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

// reports returns the reports of a call's own plan, and of its budget plans.
func reports(c *policy.Config, call approvals.Call) (own map[string]any, budgeted []map[string]any) {
	bot, _ := c.Caller("bot")
	plan, plans := c.WithReports(c.Plan(bot, "", call, noon), budgetPlans(c, call), approvals.Submission{Caller: "bot", Call: call}, noon)
	for _, p := range plans {
		budgeted = append(budgeted, p.Report)
	}
	return plan.Report, budgeted
}

func TestReportValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		expression, body string
		want             any
	}{
		{`body.a`, `{"a":4900}`, "4900"},
		{`body.a`, `{"a":0.1}`, "0.1"},
		{`body.a`, `{"a":9007199254740993}`, "9007199254740993"},
		{`body.a`, `{"a":123456789012345678901234567890.123}`, "123456789012345678901234567890.123"},
		{`body.a`, `{"a":-1.5e3}`, "-1500"},
		{`body.a`, `{"a":"Zoë"}`, "Zoë"},
		{`body.a`, `{"a":false}`, false},
		{`body.a + body.b`, `{"a":0.1,"b":0.2}`, "0.3"},
		{`form.a`, `a=12.50`, "12.50"},
		{`vars.id`, `{}`, "1"},
		{`body.a`, `{"a":null}`, nil},
		{`body.a`, `{}`, nil},
		{`query.a`, `{}`, nil},
		{`body.a`, `{"a":[1]}`, nil},
		{`body.a`, `{"a":"x\u0000"}`, nil},
		{`body.a`, `{"a":"` + strings.Repeat("x", 201) + `"}`, nil},
		{`body.card.number`, `{"card":{"number":"4242"}}`, nil},
		{`size(body.card.number)`, `{"card":{"number":"4242"}}`, nil},
		{`body.card.number.startsWith('42')`, `{"card":{"number":"4242"}}`, nil},
		{`body[body.a].number`, `{"a":"card","card":{"number":"4242"}}`, nil},
		{`body.card.brand`, `{"card":{"number":"4242","brand":"visa"}}`, "visa"},
	} {
		rule := fmt.Sprintf(`{name: a, match: {path: "/customers/{id}"}, action: allow, redact: [body.card.number], report: {v: %q}}`, tt.expression)
		contentType := "application/json"
		if tt.body[0] != '{' {
			contentType = "application/x-www-form-urlencoded"
		}
		got, _ := reports(parse(t, ruledSections([]string{rule})), postCall(contentType, "", tt.body))
		require.Equal(t, map[string]any{"v": tt.want}, got, "%s of %s", tt.expression, tt.body)
	}
}

func TestReportOfTheExactRuleAppliesUnderABudget(t *testing.T) {
	t.Parallel()
	with := func(rule, more string) string { return strings.TrimSuffix(rule, "}") + ", " + more + "}" }
	c := parse(t, ruledSections([]string{
		`{name: hide, match: {}, continue: true, redact: [body.note]}`,
		with(budgetRule("own", dailySum), "report: {small: body.amount}"),
		budgetRule("plain", dailySum),
		with(askRule, "report: {amount: body.amount, note: body.note}"),
	}))
	own, budgeted := reports(c, postCall("application/json", "", `{"amount":5,"note":"private"}`))
	require.Equal(t, map[string]any{"amount": "5", "note": nil}, own)
	require.Equal(t, []map[string]any{{"small": "5"}, own}, budgeted)

	own, _ = reports(parse(t, ruledSections([]string{askRule})), amountCall("5"))
	require.Nil(t, own, "released verifiers reject a plan with the field")
}

func TestInvalidReportsAreRefused(t *testing.T) {
	t.Parallel()
	var eleven []string
	for i := range 11 {
		eleven = append(eleven, fmt.Sprintf("v%d: body.a", i))
	}
	for settings, want := range map[string]string{
		"action: allow, report: {" + strings.Join(eleven, ", ") + "}":     "at most 10",
		`action: allow, preview: {path: /a}, report: {v: preview.a}`:      "cannot read the preview",
		`action: allow, report: {v: "response.headers['a']"}`:             "other headers can hold tokens",
		`action: allow, report: {v: "response.headers[response.body.a]"}`: "other headers can hold tokens",
		`action: allow, report: {v: result.body.id}`:                      `write "response." in place of "result."`,
		`action: allow, report: {v: "response.body.a + body.a"}`:          "only response.status, response.body and",
		`action: allow, report: {v: "[1]"}`:                               "must give a text",
		`action: allow, report: {v: "{{ body.a }}"}`:                      "not a template",
		`action: allow, record: access, report: {v: query.a}`:             "report",
		`continue: true, redact: [body.a], report: {v: query.b}`:          "report",
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(ruledSections([]string{"{name: a, match: {methods: [GET]}, " + settings + "}"}))), getenv)
		require.ErrorContains(t, err, want, settings)
	}
	c := parse(t, ruledSections([]string{"{name: a, match: {}, action: allow, redact: [body.a], report: {v: body.a}}"}))
	require.Contains(t, fmt.Sprint(c.Warnings()), "v in the report is null, because body.a is hidden")
}

// responseValues returns what the plan of a call reads from a response, under the same or a later configuration.
func responseValues(submitted, sent *policy.Config, body string) map[string]any {
	bot, _ := submitted.Caller("bot")
	call := amountCall("5")
	plan, budgeted := submitted.WithReports(submitted.Plan(bot, "", call, noon), budgetPlans(submitted, call), approvals.Submission{Caller: "bot", Call: call}, noon)
	t := approvals.Ticket{Caller: "bot", Call: call, Plan: append(budgeted, plan)[0], CreatedAt: noon}
	return sent.ResponseValues(t, approvals.Result{ResultSummary: approvals.ResultSummary{Status: 201}, Body: []byte(body), Headers: []approvals.Header{
		{Name: "Location", Value: "https://user:secret@bank.example/payouts/po_7?token=secret#secret"}, {Name: "Set-Cookie", Value: "secret"},
	}})
}

func TestReportValuesOfTheResponse(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		expression, body string
		want             any
	}{
		{`response.body.id`, `{"id":"po_93on"}`, "po_93on"},
		{`response.body.id`, "\ufeff" + `{"id":12345678901234567890123}`, "12345678901234567890123"},
		{`response.body.items[0].id`, `{"items":[{"id":"0042"}]}`, "0042"},
		{`response.body.fee + 0.2`, `{"fee":0.1}`, "0.3"},
		{`response.body.state == 'paid'`, `{"state":"paid"}`, true},
		{`response.status`, `<html>`, "201"},
		{`response.body.id`, `<html>`, nil},
		{`response.body.id`, ``, nil},
		{`response.body.id`, `{"id":null}`, nil},
		{`response.body.id`, `{"id":"` + strings.Repeat("x", 201) + `"}`, nil},
		{`response.body`, `{"card":{"number":"4242"}}`, nil},
		{`response.body.card.number`, `{"card":{"number":"4242"}}`, nil},
		{`size(response.body.card.number)`, `{"card":{"number":"4242"}}`, nil},
		{`response.body[response.body.a].number`, `{"a":"card","card":{"number":"4242"}}`, nil},
		{`response.body.card.brand`, `{"card":{"number":"4242","brand":"visa"}}`, "visa"},
		{`response.body.id`, `{"id":"po_1","_id":"po_1","ID":2}`, "po_1"},
		{`response.body.id`, `{"_id":"po_1"}`, nil},
		{`response.body.id`, `{"id":"po_1","id":"po_2"}`, nil},
		{`response.headers.location`, ``, "https://bank.example/payouts/po_7"},
		{`response.headers["location"].split("/")[4]`, ``, "po_7"},
		{`response.body.data.id`, `{"data":{"id":"po_1"}}`, "po_1"},
		{`response.body.structuredContent.card.number`, `{"structuredContent":{"card":{"number":"4242"}}}`, nil},
		{`size(response.body.data[0].card.number)`, `{"data":[{"card":{"number":"4242"}}]}`, nil},
		{`response.body[response.body.a].card.number`, `{"a":"data","data":{"card":{"number":"4242"}}}`, nil},
	} {
		c := ruled(t, fmt.Sprintf(`{name: a, match: {}, action: allow, redact: [body.card.number], report: {v: %q}}`, tt.expression))
		require.Equal(t, tt.want, responseValues(c, c, tt.body)["v"], "%s of %s", tt.expression, tt.body)
	}
}

func TestReportThatDependsOnARedactedValueIsNull(t *testing.T) {
	t.Parallel()
	const body = `{"key":"card","card":{"number":"4242"},"items":[{"number":"4242","brand":"visa"}],"pins":["4242"]}`
	for expression, want := range map[string]any{
		`body.items.exists(i, i.number == '4242')`:                      nil,
		`body.items.all(i, i.number != '4242')`:                         nil,
		`size(body.items.filter(i, i.number.startsWith('42')))`:         nil,
		`body.pins.exists(p, p == '4242')`:                              nil,
		`'4242' in body.pins`:                                           nil,
		`size(body['ca' + 'rd'].number)`:                                nil,
		`body.items.exists(i, i.brand == 'visa')`:                       true,
		`body.items.exists(i, i.number == '4242' || i.brand == 'visa')`: true,
	} {
		c := ruled(t, fmt.Sprintf(`{name: a, match: {}, action: allow, redact: [body.card.number, "body.items.*.number", "body.pins.*"], report: {call: %q, response: %q}}`,
			expression, strings.ReplaceAll(expression, "body", "response.body")))
		ofCall, _ := reports(c, postCall("application/json", "", body))
		assert.Equal(t, want, ofCall["call"], expression)
		assert.Equal(t, want, responseValues(c, c, body)["response"], expression)
	}
}

func TestReportCanTellASuccessFromAnError(t *testing.T) {
	t.Parallel()
	c := ruled(t, `{name: a, match: {}, action: allow, report: {id: "response.status < 300 ? response.body.id : null", error: "response.status >= 400 ? response.body.id : null"}}`)
	require.Equal(t, map[string]any{"id": "po_1"}, responseValues(c, c, `{"id":"po_1"}`))
}

func TestGuardedResponseGivesNoValue(t *testing.T) {
	t.Parallel()
	const body = `{"id":"po_1"}`
	rule := func(more string) string {
		return strings.TrimSuffix(askRule, "}") + ", report: {id: response.body.id}" + more + "}"
	}
	plain := ruled(t, rule(""))
	own, _ := reports(plain, amountCall("5"))
	require.Nil(t, own, "verifiers compare Report with audit.calls")
	require.Equal(t, map[string]any{"id": "po_1"}, responseValues(plain, ruled(t, askRule), body), "the plan has the expression")
	inherited := ruled(t, budgetRule("small", dailySum), rule(""))
	require.Equal(t, map[string]any{"id": "po_1"}, responseValues(inherited, inherited, body))
	for _, guard := range []string{", sensitive: true", ", redact: [body.id]"} {
		guarded, beyondBudget := ruled(t, rule(guard)), ruled(t, budgetRule("small", dailySum), rule(guard))
		require.Contains(t, fmt.Sprint(guarded.Warnings()), "id in the report is null")
		require.Nil(t, responseValues(guarded, plain, body), "at the submit: %s", guard)
		require.Nil(t, responseValues(plain, guarded, body), "at the send: %s", guard)
		require.Nil(t, responseValues(beyondBudget, beyondBudget, body), "beyond the budget: %s", guard)
	}
}

func TestReportReadsAResponseFieldWithANameOfAnyLength(t *testing.T) {
	t.Parallel()
	for length := range 60 {
		name := "a" + strings.Repeat("b", length)
		c := ruled(t, `{name: a, match: {}, action: allow, report: {v: response.body.`+name+`}}`)
		require.Equal(t, "x", responseValues(c, c, `{"`+name+`":"x"}`)["v"])
	}
}

func TestReportHidesAPresetsSecretInTheResponse(t *testing.T) {
	t.Parallel()
	all := ruledSections([]string{`{name: a, match: {upstream: billing}, action: allow, report: {id: response.body.id, s: response.body.client_secret}}`})
	all["upstreams"] = strings.Replace(all["upstreams"], "idempotent: true", "preset: stripe", 1)
	c := parse(t, all)
	require.Contains(t, fmt.Sprint(c.Warnings()), "s in the report is null")
	require.Equal(t, map[string]any{"id": "pi_1"}, responseValues(c, c, `{"id":"pi_1","client_secret":"pi_1_secret"}`))
}
