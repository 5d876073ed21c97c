package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

// summaryRules returns a rule for /refunds/{id} with the given lines added.
func summaryRules(lines string) map[string]string {
	return map[string]string{"rules": "rules:\n  - name: it\n    action: allow\n    match: {path: \"/refunds/{id}\"}\n    " + lines + "\n"}
}

func summarize(t *testing.T, c *policy.Config, contentType, body string) *approvals.Summary {
	t.Helper()
	bot, _ := c.Caller("bot")
	call := approvals.Call{
		Upstream: "billing", Method: "POST", Path: "/refunds/r%C3%A9", Query: "code=t0p", Body: []byte(body),
		Headers: []approvals.Header{{Name: "Content-Type", Value: contentType}},
	}
	return c.Explain(bot, "", call, noon).Summary
}

func TestSummary(t *testing.T) {
	t.Parallel()
	c := parse(t, summaryRules(`summary:
      title: "Refund {{ money(body.amount, body.currency) }} to {{ body.customer }}"
      fields: {Refund: vars.id, Reason: body.reason, Units: "body.items[0].n", Items: "count(body.items, 'item')"}`))
	require.Empty(t, c.Warnings())
	got := summarize(t, c, "application/json", `{"amount":990000,"currency":"eur","customer":"Zoë","items":[{"n":2}]}`)
	require.Equal(t, &approvals.Summary{
		Title: "Refund 9,900.00 EUR to Zoë",
		Fields: []approvals.SummaryField{
			{Label: "Refund", Value: "ré"}, {Label: "Reason", Value: "(not set)"}, {Label: "Units", Value: "2"}, {Label: "Items", Value: "1 item"},
		},
		Numbers: []approvals.SummaryNumber{{Value: "9900.00", Currency: "EUR"}, {Label: "Units", Value: "2"}},
		Shows:   [][]string{{"body", "currency"}, {"body", "customer"}, {"vars", "id"}, {"body", "items", "0", "n"}},
	}, got)

	got = summarize(t, c, "application/json", `{"amount":1,"currency":"eur","customer":"`+strings.Repeat("é", 500)+`","items":[{"n":2}]}`)
	require.Equal(t, "Refund 0.01 EUR to "+strings.Repeat("é", 59)+"…", got.Title)
	require.NotContains(t, got.Shows, []string{"body", "customer"}, "a value that was cut is not shown")

	require.Nil(t, summarize(t, parse(t, summaryRules("")), "application/json", `{}`))
}

func TestSummaryValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ expression, body, want, failure string }{
		{expression: `money(body.a, 'jpy')`, body: `{"a":-123456}`, want: "-123,456 JPY"},
		{expression: `money(body.a, 'KWD')`, body: `{"a":5}`, want: "0.005 KWD"},
		{expression: `money(body.a, 'ISK', 2)`, body: `{"a":"500"}`, want: "5.00 ISK"},
		{expression: `money(form.a, form.c)`, body: `a=4200&c=usd`, want: "42.00 USD"},
		{expression: `money(body.a, 'EUR')`, body: `{"a":1.5}`, failure: "whole number of minor units"},
		{expression: `money(body.a, body.c)`, body: `{"a":1,"c":"<b>"}`, failure: "three-letter currency code"},
		{expression: `money_major(body.a, 'eur')`, body: `{"a":5000}`, want: "5,000.00 EUR"},
		{expression: `money_major(body.a, 'EUR')`, body: `{"a":-19.999}`, want: "-19.999 EUR"},
		{expression: `money_major(form.a, 'JPY')`, body: `a=1200.0`, want: "1,200 JPY"},
		{expression: `money_major(body.a, 'EUR')`, body: `{"a":"1e3"}`, failure: "needs a number"},
		{expression: `body.a / 100.0`, body: `{"a":5050}`, want: "50.5"},
		{expression: `date(body.a)`, body: `{"a":"2026-03-02T23:00:00+01:00"}`, want: "2 Mar 2026 22:00 UTC"},
		{expression: `date(body.a)`, body: `{"a":1772488801}`, want: "2 Mar 2026 22:00:01 UTC"},
		{expression: `date(body.a)`, body: `{"a":"2026-03-02"}`, want: "2 Mar 2026"},
		{expression: `date(body.a)`, body: `{"a":1772488801000}`, failure: "Unix seconds"},
		{expression: `count(body.a, 'person', 'people')`, body: `{"a":1200}`, want: "1,200 people"},
		{expression: `body.a`, body: `{"a":[1.5,null,{"b":[true]}]}`, want: "1.5, null, {b: [true]}"},
		{expression: `'}}' + body.a`, body: `{"a":"x"}`, want: "}}x"},
		{expression: `body.a`, body: `{"a":"secret","a":2}`, failure: "body.a: it appears more than once"},
		{expression: `body.a`, body: `{}`, failure: "body.a: there is no such field"},
		{expression: `body.a`, body: `{"a":" "}`, failure: "the title is empty"},
		{expression: `body.ssn`, body: `{"ssn":"secret"}`, want: "[redacted]"},
		{expression: `body`, body: `{"ssn":"secret"}`, want: "{ssn: [redacted]}"},
		{expression: `money(body.ssn, 'EUR')`, body: `{"ssn":5}`, want: "[redacted]"},
		{expression: `body.ssn.startsWith('s')`, body: `{"ssn":"secret"}`, want: "false"},
		{expression: `form.ssn`, body: `ssn=secret`, want: "[redacted]"},
		{expression: `query.code`, body: `{}`, want: "[redacted]"},
	} {
		c := parse(t, summaryRules("redact: [body.ssn, query.code]\n    summary: {title: \"{{ "+tt.expression+" }}\"}"))
		contentType := "application/json"
		if !strings.HasPrefix(tt.body, "{") {
			contentType = "application/x-www-form-urlencoded"
		}
		got := summarize(t, c, contentType, tt.body)
		require.Equal(t, tt.want, got.Title, "%s: %s", tt.expression, got.Error)
		require.Contains(t, got.Error, tt.failure, tt.expression)
		require.NotContains(t, got.Error, "secret")
	}
}

func TestSummaryMistakesAreReportedAtLoad(t *testing.T) {
	t.Parallel()
	for summary, want := range map[string]string{
		`{fields: {A: body.a}}`:                     `summary needs the field "title"`,
		`{title: "a {{ bdy.a }}"}`:                  `unknown name "bdy" in the expression`,
		`{title: "a {{ body.a"}`:                    "unclosed {{",
		`{title: "a {{ }}"}`:                        "no expression between",
		`{title: "{{ vars.ID }}"}`:                  `path has no variable "ID"`,
		`{title: "{{ money(body.a, 'euro') }}"}`:    "three-letter currency code",
		`{title: "{{ money(body.a) }}"}`:            "money_major(body.amount, 'EUR') for euros",
		`{title: a, fields: {A: "{{ body.a }}"}}`:   "not a template",
		`{title: a, fields: {A: "body.a +"}}`:       "the expression is not valid",
		"\n      title: {{ body.a }} gets a refund": "put the title in quotes",
		"Refund":                                    `write summary: {title:`,
		"{title: a}\n    preview: true":             `write preview: {path:`,
		"{title: a}\n    budget: 20/h":              `write budget: {calls: 20, per: 1h}`,
		`{title: a, fields: [body.a]}`:              "fields must be a mapping",
		`{title: ` + strings.Repeat("a", 121) + `}`: "more than 120 characters",
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(summaryRules("summary: "+summary))), getenv)
		require.ErrorContains(t, err, want, summary)
	}
}

func TestSummaryThatWouldMisleadLoadsWithAWarning(t *testing.T) {
	t.Parallel()
	for title, want := range map[string]string{
		"Refund ${body.amount}":          `"${body.amount}" in it`,
		"Refund {body.amount}":           `"{body.amount}" in it`,
		"Refund {id}":                    `"{id}" in it`,
		"Refund $body.amount":            `"$body.amount" in it`,
		"{{ vars.id }}: body.amount":     `"body.amount" in it`,
		"{{ body.amount / 100 }} EUR":    "drops the remainder",
		"Refund ${{ body.amount }}":      "",
		"{{ body.amount / 100.0 }} EUR":  "",
		"{{ body.a * 1.0 / body.b }} kg": "",
		"Change the body. Then pay $5":   "",
	} {
		warnings := parse(t, summaryRules(`summary: {title: "`+title+`"}`)).Warnings()
		if want == "" {
			require.Empty(t, warnings, title)
			continue
		}
		require.ErrorContains(t, warnings, want, title)
	}
}

// A field that does not count as shown is listed on the card.
func TestConvertedAmountDoesNotCountAsShown(t *testing.T) {
	t.Parallel()
	for expression, shown := range map[string]bool{
		"money(body.a, 'EUR')": false, "money(body.a, 'JPY', 2)": false, "body.a / 100.0": false,
		"money(body.a, 'JPY')": true, "money_major(body.a, 'EUR')": true,
	} {
		got := summarize(t, parse(t, summaryRules(`summary: {title: "{{ `+expression+` }}"}`)), "application/json", `{"a":5000}`)
		require.Equal(t, shown, len(got.Shows) == 1, expression)
		require.Len(t, got.Numbers, 1, expression)
	}
}
