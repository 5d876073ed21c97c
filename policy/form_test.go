package policy_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

const formsConfig = `people:
  - {name: ana, email: ana@example.com}
  - {name: bo, slack: U02BO}
  - {name: sam, slack: U02SAM}
callers: [{name: backoffice, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "https://billing.example.com"}]
x-approval: &approval [{name: approval, need: [{from: [bo], approvals: 1}]}]
rules:
  - {name: small, match: {path: /refunds, when: "body.amount < 100"}, action: allow}
  - {name: refund, match: {path: /refunds}, stages: *approval, break_glass: {from: [sam], own_calls: true}}
  - {name: others, match: {methods: [POST, PUT]}, stages: *approval}
forms:
  - name: refund
    title: Refund a charge
    for: [ana, sam]
    caller: backoffice
    fields:
      - {name: charge, label: Charge, type: text}
      - {name: amount, label: Amount, type: money, currency: EUR, max: 500}
      - {name: note, label: Note, type: text, optional: true}
    call:
      upstream: billing
      method: POST
      path: /refunds
      body: {charge: "{{ fields.charge }}", amount: "{{ fields.amount }}", note: "{{ fields.note }}"}
`

const refundBody = `body: {charge: "{{ fields.charge }}", amount: "{{ fields.amount }}", note: "{{ fields.note }}"}`

func formsWith(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(formsConfig) }

func TestFormBuildsItsCall(t *testing.T) {
	t.Parallel()
	const all = `charge: "{{ fields.charge }}", amount: "{{ fields.amount }}", note: "{{ fields.note }}"`
	for _, c := range []struct{ template, person, want string }{
		{refundBody, "ana", `{"charge":"a&b <c>","amount":1250}`},
		{`body: {` + all + ", more: \"{{\u00a0'é\u00a0'\u00a0+\u202ffields.charge\u00a0}}\"}", "ana", "\"more\":\"é\u00a0a&b <c>\""},
		{`body: {` + all + `, by: "{{ requester.name }} <{{ requester.email }}>", n: [1.10, true, null, "{{ fields.note }}"]}`, "ana", `"by":"ana <ana@example.com>","n":[1.10,true,null]}`},
		{`body: {` + all + `, more: "{{ {'n': [fields.amount * 2], 'noted': has(fields.note)} }}"}`, "ana", `"more":{"n":[2500],"noted":false}}`},
		{`form: {` + all + `, "tags[]": [x, "{{ fields.amount }}"]}`, "ana", `charge=a%26b%20%3Cc%3E&amount=1250&tags%5B%5D=x&tags%5B%5D=1250`},
		{`body: {` + all + `, by: "{{ requester.email }}"}`, "sam", "needs your e-mail address"},
		{`body: {` + all + `, n: "{{ 1 / (fields.amount - 1250) }}"}`, "ana", "amount:The call cannot be built"},
	} {
		config := loadText(t, formsWith(refundBody, c.template))
		call, mistakes := config.Fill(config.Forms[0], c.person, map[string]string{"charge": "a&b <c>", "amount": "12,50"})
		require.Contains(t, string(call.Body)+fmt.Sprint(mistakes), c.want)
	}
}

func TestStripeCountsItsOwnMinorUnits(t *testing.T) {
	t.Parallel()
	for base, want := range map[string]string{"billing.example.com": `"amount":5}`, "api.stripe.com": `"amount":500}`} {
		config := loadText(t, formsWith("EUR", "isk", "billing.example.com", base))
		call, _ := config.Fill(config.Forms[0], "ana", map[string]string{"charge": "ch_1", "amount": "5"})
		require.Contains(t, string(call.Body), want)
	}
}

func TestMistakesInAFormAreFoundAtLoad(t *testing.T) {
	t.Parallel()
	options := make([]string, 101)
	for i := range options {
		options[i] = fmt.Sprint("o", i)
	}
	for want, pairs := range map[string][]string{
		"has room for 24":                               {"Refund a charge", "Refund a charge of a customer"},
		"at most 100 options":                           {"Charge, type: text", "Charge, type: choice, options: [" + strings.Join(options, ",") + "]"},
		"type money needs currency":                     {"currency: EUR, ", ""},
		"type text has no max":                          {"Charge, type: text", "Charge, type: text, max: 3"},
		"JYP is not a currency":                         {"EUR", "JYP"},
		"CEL has no decimals":                           {"max: 500", "unit: major", "{{ fields.amount }}", "{{ fields.amount * 2 }}"},
		`use the field "amount", whose unit is decimal`: {"max: 500", "unit: decimal", "{{ fields.charge }}", "{{ fields }}"},
		"type text has no unit":                         {"Charge, type: text", "Charge, type: text, unit: major"},
		"its default: Enter at most 500 EUR":            {"max: 500", "max: 500, default: 500.01"},
		"taken literally":                               {"Charge, type: text", `Charge, type: text, default: "{{ requester.name }}"`},
		`two options have the label "a"`:                {"Charge, type: text", "Charge, type: choice, options: [a, {value: b, label: a}]"},
		"a result can read response.status":             {"    call:", `    result: {success: "{{ fields.charge }}"}` + "\n    call:"},
		"min is above max":                              {"max: 500", "min: 501, max: 500"},
		`no field "charg"`:                              {"fields.charge", "fields.charg"},
		"cannot read requester.slack":                   {"{{ fields.charge }}", "{{ fields.charge + requester.slack }}"},
		`optional field "note" is empty`:                {"path: /refunds\n", "path: /refunds/{{ fields.note }}\n"},
		"put the value in quotes":                       {refundBody, "body:\n        charge: {{ fields.charge }}"},
		"cannot have an expression":                     {"{charge: ", `{"{{ fields.charge }}": `},
		"body must be a mapping":                        {refundBody, `body: '{"charge": "{{ fields.charge }}"}'`},
		"could change the query":                        {"path: /refunds\n", "path: /graphql\n", "{charge: ", "{query: "},
		"given apart from it":                           {"path: /refunds\n", "path: /refunds?a=b\n"},
		`unknown person or group "eve"`:                 {"[ana, sam]", "[eve]"},
		"cannot serve a form":                           {"name: backoffice,", "name: backoffice, person: ana,"},
		"it cannot authenticate":                        {"callers: [", "callers: [{name: idle, upstreams: [billing]}, "},
		"Slack sees what is typed":                      {"{name: refund, match", "{name: refund, redact: [body.note], match"},
		`does not use the field "note"`:                 {`, note: "{{ fields.note }}"`, ""},
	} {
		config, err := policy.Parse("config.yaml", []byte(formsWith(pairs...)), nil)
		if err == nil {
			err = config.Warnings()
		}
		require.ErrorContains(t, err, want)
	}
	require.Empty(t, loadText(t, formsConfig).Warnings())
}

func TestAnyTextKeepsTheShapeOfAFormsCall(t *testing.T) {
	t.Parallel()
	const value = `"{{ fields.charge }}"`
	pieces := []string{
		"a", "1", ".", "..", "/", "\\", "%", "%2e", "%2F", "?", "#", "&", "=", ";", "+", " ", "\"", "'", "{", "}", "{{ fields.amount }}", "[", "]", ",", ":",
		"\n", "\r", "\t", "\x00", "\xff", "é", "\u2028", "\uff0f", "\uff0e", "😀", "null", "_method=DELETE",
	}
	random, built := rand.New(rand.NewPCG(74, 1)), 0 //nolint:gosec // seeded
	for _, paths := range []string{"", ", preset: generic, paths: [encoded_slash, encoded_dot, semicolon, empty_segment]", ", preset: generic, paths: [encoded_slash, exact_routing]"} {
		for _, kind := range []string{"body", "form"} {
			config := loadText(t, formsWith(
				`example.com"}]`, `example.com"`+paths+"}]", "path: /refunds\n", `path: "/charges/{{ fields.note }}/refunds"`+"\n", ", optional: true", "",
				refundBody, "query: {q: "+value+", z: 1}\n      "+kind+": {a: "+value+`, b: "<{{ fields.charge }}>", amount: "{{ fields.amount }}"}`))
			for range 1000 {
				text := func() (out string) {
					for range 1 + random.IntN(4) {
						out += pieces[random.IntN(len(pieces))]
					}
					return out
				}
				entered := map[string]string{"charge": text(), "note": text(), "amount": "1"}
				call, mistakes := config.Fill(config.Forms[0], "ana", entered)
				if mistakes != nil {
					require.NotContains(t, mistakes, "", "a mistake is at its field: %q", entered)
					continue
				}
				built++
				charge, note := strings.TrimSpace(entered["charge"]), strings.TrimSpace(entered["note"])
				address, err := url.Parse("https://billing.example.com" + call.Path + "?" + call.Query)
				require.NoError(t, err)
				require.Len(t, strings.Split(address.EscapedPath(), "/"), 4)
				require.Equal(t, "/charges/"+note+"/refunds", address.ResolveReference(address).Path)
				require.NotContains(t, "/"+note+"/", "/../")
				require.True(t, !strings.Contains(note, "/") || strings.Contains(paths, "exact_routing"), "%q", note)
				require.Equal(t, url.Values{"q": {charge}, "z": {"1"}}, address.Query())
				if kind == "form" {
					fields, err := url.ParseQuery(string(call.Body))
					require.NoError(t, err)
					require.Equal(t, url.Values{"a": {charge}, "b": {"<" + charge + ">"}, "amount": {"100"}}, fields)
					continue
				}
				var body map[string]any
				require.NoError(t, json.Unmarshal(call.Body, &body))
				require.Equal(t, map[string]any{"a": charge, "b": "<" + charge + ">", "amount": 100.0}, body)
			}
		}
	}
	require.Greater(t, built, 1000)
}

func TestPolicyTestFillsAForm(t *testing.T) {
	t.Parallel()
	results := parseFixtureText(t, `cases:
  - {name: asks, form: refund, fields: {charge: ch_1, amount: 12.50}, requester: ana, expect: {rule: refund, can_approve: [bo]}}
  - {name: without a person, form: refund, fields: {charge: ch_1, amount: 1}, expect: {action: approve}}
  - {name: no one would approve, form: refund, fields: {charge: ch_1, amount: 0.99}, expect: {rule: small, verdict: refused}}
  - {name: too much, form: refund, fields: {charge: ch_1, amount: 500.01}, expect: {action: deny, verdict: refused}}
  - {name: not for bo, form: refund, fields: {charge: ch_1, amount: 5}, requester: bo, expect: {verdict: refused}}
  - name: no glass without a passkey
    form: refund
    fields: {charge: ch_1, amount: 5}
    requester: sam
    expect: {verdict: pending}
    decisions: [{person: sam, verdict: break_glass, comment: now, refused: self_approval}]
  - name: own glass without a form
    call: {caller: backoffice, on_behalf_of: sam, upstream: billing, method: POST, path: /refunds, body: {amount: 500}}
    expect: {verdict: approved}
    decisions: [{person: sam, verdict: break_glass, comment: now}]
  - {name: a typo, form: refund, fields: {charge: ch_1, amont: 5}, expect: {action: deny}}
`).Run(loadText(t, formsConfig))
	for _, r := range results[:len(results)-1] {
		require.Empty(t, r.Differences, r.Name)
	}
	require.Contains(t, fmt.Sprint(results[len(results)-1].Differences), `did you mean "amount"`)
}
