package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/form"
	"countersign/policy"
)

var formTime = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// formTicket returns the ticket of ana's submit of the first form, after its call has succeeded.
func formTicket(t *testing.T, config *policy.Config, entered map[string]string) approvals.Ticket {
	t.Helper()
	f := config.Forms[0]
	call, mistakes := config.Fill(f, "ana", entered)
	require.Empty(t, mistakes)
	caller, _ := config.Caller(f.Caller)
	plan := config.Plan(caller, "ana", call, formTime)
	plan.RequesterProof = approvals.OwnRequest("ana", f.Name)
	summary := config.Summarize(plan, approvals.Submission{Caller: f.Caller, OnBehalfOf: "ana", RequesterProof: plan.RequesterProof, Call: call}, formTime)
	form.Keep(&call, config.FormRecord(f, plan, call))
	return approvals.Ticket{
		Caller: f.Caller, OnBehalfOf: "ana", Call: call, Plan: plan, Summary: summary, CreatedAt: formTime,
		State: approvals.Succeeded, Result: &approvals.ResultSummary{Status: 200},
	}
}

func formWithResult(result string, pairs ...string) string {
	return formsWith(append(pairs, "    call:", "    result: "+result+"\n    call:")...)
}

func smallRefund() map[string]string { return map[string]string{"charge": "ch_1", "amount": "125"} }

func TestResultTextReadsTheResponse(t *testing.T) {
	t.Parallel()
	body := `{"id": 9007199254740993, "sum": 12.50, "cents": 1250, "none": null, "tags": ["a", "b"], "long": "` + strings.Repeat("é", 25_000) + `"}`
	for text, want := range map[string]string{
		"{{ response.body.id }}, {{ response.body.sum }}":     "9007199254740993, 12.50",
		"{{ money(response.body.cents, 'EUR') }}":             "12.50 EUR",
		"{{ response.status }} {{ response.headers.etag }}":   "200 v1",
		"{{ response.body.sum }} {{ response.body.sum > 9 }}": "12.50 true",
		"{{ response.body.tags }}":                            "a, b",
		"x{{ response.body.long }}":                           "x" + strings.Repeat("é", 19_998) + "…",
		"as {{ response.body.none }} {{ response.status }}":   "as [not available] 200",
		"as {{ response.body.missing }}":                      "as [not available]",
	} {
		config := loadText(t, formWithResult(`{success: "`+text+`"}`))
		require.Empty(t, config.Warnings())
		response := approvals.Result{ResultSummary: approvals.ResultSummary{Status: 200}, Headers: []approvals.Header{{Name: "Etag", Value: "v1"}}, Body: []byte(body)}
		got, ok := config.FormDisclosure("ana", formTicket(t, config, smallRefund())).Text(response)
		require.Equal(t, want, got)
		require.Equal(t, !strings.Contains(want, "[not"), ok)
	}
}

func TestResultTextReadsWhatWasStored(t *testing.T) {
	t.Parallel()
	const gap, latin = "[not available]", "application/json; charset=ISO-8859-1"
	for _, c := range []struct{ expression, media, encoding, body, want string }{
		{"response.body", "text/plain", "", "no such user\n", "no such user"},
		{"response.body", "text/plain", "", "4821e07\n", "4821e07"},
		{"response.body > 5", "text/plain", "", "7", "true"},
		{"response.body", "text/plain", "", "007", "007"},
		{"response.body", "text/plain", "", "404 page not found", "404 page not found"},
		{"response.body", "text/plain", "", "123456789012345678901234", "123456789012345678901234"},
		{"response.body", "text/plain; charset=windows-1252", "", "5 \x80", "5 €"},
		{"response.body.name", latin, "", "{\"name\": \"M\xfcller\"}", "Müller"},
		{"response.body.name", latin, "", `{"name": "Müller"}`, "Müller"},
		{"response.body.name", latin, "gzip", `{"name": "only labelled"}`, "only labelled"},
		{"response.body", latin, "br", "\x8b\x02\x80secret\x03", gap},
		{"response.body", "text/plain; charset=shift_jis", "", "\x93\xfa", gap},
		{"response.body", "text/plain", "", "", gap},
		{"response.body.name", "text/plain", "", "no such user", gap},
		{"response.headers.etag", "", "", "", gap},
		{"has(response.headers.etag)", "", "", "", "false"},
		{"response.headers['x-job-id']", "", "", "", gap},
		{"'x-job-id' in response.headers", "", "", "", "false"},
		{"'x-job-token' in response.headers", "", "", "", gap},
	} {
		config := loadText(t, formWithResult(`{success: "{{ `+c.expression+` }}"}`))
		headers := []approvals.Header{{Name: "Content-Encoding", Value: c.encoding}, {Name: "Content-Type", Value: c.media}}
		got, _ := config.FormDisclosure("ana", formTicket(t, config, smallRefund())).Text(approvals.Result{Headers: headers, Body: []byte(c.body)})
		require.Equal(t, c.want, got, c)
	}
}

func TestAdviceNamesAHeaderThatIsNotStored(t *testing.T) {
	t.Parallel()
	for listed, advised := range map[string]bool{"etag": true, "x-job-id": false, `"x-job-*"`: false, `"*"`: false} {
		config := loadText(t, formWithResult(`{failure: "{{ response.headers['x-job-id'] }}"}`, `example.com"}]`, `example.com", response_headers: [`+listed+`]}]`))
		require.Empty(t, config.Warnings())
		require.Equal(t, advised, strings.Contains(fmt.Sprint(config.Advice()), `does not store the header "x-job-id"`), listed)
	}
}

func TestResultAppliesOnlyWhileNothingForbidsIt(t *testing.T) {
	t.Parallel()
	const both = `{success: done, download: true}`
	sensitive := formWithResult(both, "{name: refund, match", "{name: refund, sensitive: true, match")
	added := formWithResult(both, "rules:\n", "rules:\n  - {name: quiet, continue: true, sensitive: true, match: {path: /refunds}}\n")
	secret := formWithResult(both, `example.com"}]`, `example.com", preset: kubernetes}]`, "path: /refunds\n", "path: /api/v1/namespaces/a/secrets\n")
	for name, c := range map[string]struct {
		then, now, person string
		text, download    bool
	}{
		"unchanged":                 {formWithResult(both), formWithResult(both), "ana", true, true},
		"another person":            {formWithResult(both), formWithResult(both), "sam", false, false},
		"added later":               {formsConfig, formWithResult(both), "ana", false, false},
		"removed":                   {formWithResult(both), formsConfig, "ana", false, false},
		"another text":              {formWithResult(both), formWithResult(`{success: ok, download: true}`), "ana", false, true},
		"no download":               {formWithResult(both), formWithResult(`{success: done}`), "ana", true, false},
		"sensitive at first":        {sensitive, formWithResult(both), "ana", false, true},
		"sensitive throughout":      {sensitive, sensitive, "ana", false, true},
		"sensitive, another person": {sensitive, sensitive, "sam", false, false},
		"sensitive now":             {formWithResult(both), sensitive, "ana", false, false},
		"a sensitive rule more":     {formWithResult(both), added, "ana", false, false},
		"a preset hides it":         {secret, secret, "ana", false, false},
	} {
		shown := loadText(t, c.now).FormDisclosure(c.person, formTicket(t, loadText(t, c.then), smallRefund()))
		require.Equal(t, []bool{c.text, c.download}, []bool{shown.Text != nil, shown.Download}, name)
	}
}

func TestMoneyIsExactInEachUnit(t *testing.T) {
	t.Parallel()
	const text = `body: {charge: "{{ fields.charge }}", note: "{{ fields.note }}", amount: "{{ fields.amount }}", text: "{{ has(fields.amount) }} {{ fields.amount }}"}`
	for _, c := range []struct{ settings, typed, want string }{
		{"currency: JPY, unit: major", "17,000", `"amount":17000,"text":"true 17000"`},
		{"currency: EUR, unit: major", "10,1", `"amount":10.10,"text":"true 10.10"`},
		{"currency: EUR, unit: major", "92233720368547758.07", `"amount":92233720368547758.07,`},
		{"currency: EUR, unit: decimal", "1000000", `"amount":"1000000.00",`},
		{"currency: IDR, decimals: 0", "150,000", `"amount":150000,`},
		{"currency: BTC, decimals: 8, unit: decimal", "0.00000001", `"amount":"0.00000001",`},
	} {
		config := loadText(t, formsWith("currency: EUR, max: 500", c.settings, refundBody, text))
		require.Empty(t, config.Warnings())
		call, mistakes := config.Fill(config.Forms[0], "ana", map[string]string{"charge": "ch_1", "amount": c.typed})
		require.Contains(t, string(call.Body), c.want, mistakes)
	}
}

func TestFormsSummaryHasTheFieldsThatAreSentUnchanged(t *testing.T) {
	t.Parallel()
	pairs := []string{
		", max: 500", "", "Charge, type: text", "Charge, type: choice, options: [{value: ch_1, label: The first}]",
		"{{ fields.note }}", "{{ has(fields.note) ? fields.note + '!' : '' }}",
	}
	entered := map[string]string{"charge": "ch_1", "amount": "1250", "note": "now"}
	require.Equal(t, &approvals.Summary{
		Title: "Refund a charge", Fields: []approvals.SummaryField{{Label: "Charge", Value: "The first (ch_1)"}, {Label: "Amount", Value: "1,250.00 EUR"}},
		Numbers: []approvals.SummaryNumber{{Label: "Amount", Value: "1250.00", Currency: "EUR"}},
	}, formTicket(t, loadText(t, formsWith(pairs...)), entered).Summary)

	hiding := formsWith(append(pairs, "{name: refund, match", "{name: refund, redact: [body.note], match")...)
	require.Equal(t, &approvals.Summary{Title: "Refund a charge", Redactions: 1}, formTicket(t, loadText(t, hiding), entered).Summary)
}

func TestFormWithoutNewKeysKeepsItsDigest(t *testing.T) {
	t.Parallel()
	const released = "03413160f6ad3fdf37a219699fe0516df7a9440ae92efb8b26049da8ccab1667" // of release 0.7.0
	choice := []string{"Charge, type: text", "Charge, type: choice, options: [a, b]"}
	require.Equal(t, released, loadText(t, formsWith(choice...)).Digest)
	require.NotEqual(t, released, loadText(t, formWithResult("{download: true}", choice...)).Digest)
}

func TestPolicyTestStartsFromTheDefaults(t *testing.T) {
	t.Parallel()
	config := loadText(t, formsWith("max: 500", "max: 500, default: 12.50", "Charge, type: text", "Charge, type: boolean"))
	for _, r := range parseFixtureText(t, `cases:
  - {name: untouched, form: refund, fields: {charge: TRUE}, expect: {rule: refund}}
  - {name: cleared, form: refund, fields: {charge: TRUE, amount: ""}, expect: {verdict: refused}}
`).Run(config) {
		require.Empty(t, r.Differences, r.Name)
	}
}

func TestAdviceOnForms(t *testing.T) {
	t.Parallel()
	const amount, note = `"{{ fields.amount }}"`, `note: "{{ fields.note }}"`
	summary := func(title string, pairs ...string) []string {
		return append(pairs, "{name: refund, match", `{name: refund, summary: {title: "{{ `+title+` }}"}, match`)
	}
	first := func(rule string, pairs ...string) []string {
		return append(pairs, "rules:\n", "rules:\n  - "+rule+"\n")
	}
	inPath := []string{"path: /refunds\n", `path: "/envs/{{ fields.charge }}"` + "\n", "methods: [POST, PUT]", "path: /envs/prod"}
	for _, c := range []struct {
		want  string
		pairs []string
	}{
		{"", nil},
		{"passes through a float", []string{amount, `"{{ double(fields.amount) / 100.0 }}"`}},
		{"passes through a float", []string{amount, `"{{ string(fields.amount * 0.01) }}"`}},
		{"", []string{amount, `"{{ -fields.amount }}"`}},
		{"1 EUR reads as 100", []string{amount, `"We refund {{ fields.amount }} EUR"`}},
		{"1 EUR reads as 100", []string{amount, `"{{ 'We refund ' + string(fields.amount) }}"`}},
		{"", []string{amount, `"{{ string(fields.amount) }}"`}},
		{"", []string{amount, `"We refund ${{ fields.amount }}"`, "max: 500", "unit: decimal"}},
		{"", summary("money(body.amount, 'eur')")},
		{"", summary("money_major(body.amount, 'EUR')", "max: 500", "unit: major")},
		{"", summary("money(body.amount, 'EUR', 0)", "max: 500", "decimals: 0")},
		{"another currency", summary("money(body.amount, 'USD')")},
		{"another currency", summary("money(body.amount, body.code)", note, note+", code: usd")},
		{"is in EUR, but body.currency is USD", []string{note, note + ", currency: usd"}},
		{"another unit", summary("money_major(body.amount, 'EUR')")},
		{"another unit", summary("money(body.amount, 'EUR')", "max: 500", "unit: major")},
		{"another number of decimal places", summary("money(body.amount, 'EUR')", "max: 500", "decimals: 0")},
		{"", first(`{name: yen, match: {when: "body.currency == 'JPY' && body.amount > 5"}, summary: {title: "{{ money(body.amount, 'JPY') }}"}, stages: *approval}`,
			note, note+", currency: EUR")},
		{"has(fields.note) ? fields.note : null", []string{note, `params: ["{{ fields.note }}", 42]`}},
		{"", []string{note, `params: ["{{ has(fields.note) ? fields.note : null }}", 42], tags: [a, "{{ fields.note }}"]`}},
		{"dollar sign", []string{`"{{ fields.charge }}"`, `"${{ fields.charge }}"`}},
		{"no rule asks approvers for POST /refnuds", []string{"path: /refunds\n", "path: /refnuds\n", "methods: [POST, PUT]", "methods: [PUT]"}},
		{`rule "all" always has the action allow`, first("{name: all, match: {methods: [POST]}, action: allow}")},
		{`rule "kind" always has the action deny`, first(`{name: kind, match: {when: "body.kind == 'x'"}, action: deny}`, note, note+", kind: x")},
		{"", first(`{name: kind, match: {when: "!has(body.note)"}, action: deny}`)},
		{"", first("{name: budget, match: {methods: [POST]}, action: allow, budget: {calls: 5, per: 1h}}")},
		{"", first("{name: all, match: {methods: [POST]}, action: allow}\n  - {name: more, continue: true, match: {path: /refunds}, stages: *approval}")},
		{"", inPath},
		{"own_calls of rule refund does not apply", []string{", own_calls: true", ", own_calls: true"}},
	} {
		advice := loadText(t, formsWith(append(c.pairs, ", own_calls: true", "")...)).Advice()
		if c.want == "" {
			require.Empty(t, advice, c.pairs)
			continue
		}
		require.Len(t, advice, 1, c.pairs)
		require.Contains(t, fmt.Sprint(advice), c.want)
	}
}
