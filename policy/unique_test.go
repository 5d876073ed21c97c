package policy_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func uniqueRule(by string) string {
	return `{name: once, match: {upstream: billing, methods: [POST], path: "/customers/{id}"}, continue: true, redact: [body.a], unique: {kind: payout, by: [` + by + `], for: 400d}}`
}

func explainPost(c *policy.Config, body string) policy.Explanation {
	contentType := "application/json"
	if body[0] != '{' {
		contentType = "application/x-www-form-urlencoded"
	}
	bot, _ := c.Caller("bot")
	return c.Explain(bot, "", postCall(contentType, "", body), noon)
}

// TestUniqueValues also pins the format of the hash, on which stored digests depend.
func TestUniqueValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ by, body, want string }{
		{`body.a`, `{"a":7}`, "7"},
		{`body.a`, `{"a":7.0}`, "7"},
		{`body.a`, `{"a":0.7e1}`, "7"},
		{`body.a`, `{"a":"\u00a0 7\n"}`, "7"},
		{`body.a`, `{"a":"\ufeff U\u0308\u200b1"}`, "Ü1"},
		{`form.a`, `a=+7`, "7"},
		{`body.a`, `{"a":"07.0"}`, "07.0"},
		{`body.a`, `{"a":9007199254740993}`, "9007199254740993"},
		{`body.a`, `{"a":123456789012345678901234567890}`, ""},
		{`string(body.a).upperAscii()`, `{"a":"inv-1"}`, "INV-1"},
		{`string(body.a).upperAscii()`, `{"a":20270001}`, "20270001"},
		{`string(body.a).upperAscii()`, `{"a":20270001.0}`, "20270001"},
		{`has(body.b) ? body.b : 1`, `{"a":7}`, "1"},
		{`vars.id`, `{}`, "1"},
		{`body.a`, `{"a":7.5}`, ""},
		{`body.a`, `{"a":" "}`, ""},
		{`body.a`, `{"a":"\u0000"}`, ""},
		{`body.a`, `{"a":"a\u00a0\uff14"}`, "a\u00a0\uff14"},
		{`body.a`, `{"a":null}`, ""},
		{`string(body.a)`, `{"a":null}`, ""},
		{`body.a`, `{"a":true}`, ""},
		{`body.a`, `{"a":[7]}`, ""},
		{`body.a`, `{"a":7,"a":8}`, ""},
		{`body.a`, `{"a":7,"A":8}`, ""},
		{`form.a`, `a=7&a=8`, ""},
		{`body.a`, `{}`, ""},
		{`query.a`, `{}`, ""},
	} {
		e := explainPost(parse(t, ruledSections([]string{uniqueRule(fmt.Sprintf("%q", tt.by)), `{name: rest, match: {}, action: allow}`})), tt.body)
		if tt.want == "" {
			require.Contains(t, e.Problem, `rule "once" needs `+tt.by, tt)
			continue
		}
		require.Empty(t, e.Problem, tt)
		require.Equal(t, sha256.Sum256(fmt.Appendf(nil, "payout\n%d:%s", len(tt.want), tt.want)), e.Plan.Unique[0].Hash, tt)
	}
}

func TestUniqueHoldsForEverySpellingAndBudget(t *testing.T) {
	t.Parallel()
	c := parse(t, ruledSections([]string{uniqueRule("vars.id"), budgetRule("small", dailySum), `{name: rest, match: {}, action: allow}`}))
	bot, _ := c.Caller("bot")
	call := amountCall("5")
	want := budgetPlans(c, call)[0].Unique
	require.Len(t, want, 1)
	for _, call.Path = range []string{"/customers/1", "/Customers/1/", "/customers/%31"} {
		require.Equal(t, want, c.Plan(bot, "", call, noon).Unique, call.Path)
	}
}

func TestDenialComesBeforeUnique(t *testing.T) {
	t.Parallel()
	c := parse(t, ruledSections([]string{uniqueRule("body.a"), `{name: rest, match: {}, action: deny}`}))
	tr, err := approvals.Submit(approvals.Submission{Caller: "bot"}, explainPost(c, `{}`).Plan, c.Directory(), noon)
	require.NoError(t, err)
	require.Equal(t, approvals.Denied, tr.Ticket.State)
	require.Empty(t, tr.Ticket.Plan.Unique)
}

func TestUniqueThatACallCouldGetPastDoesNotLoad(t *testing.T) {
	t.Parallel()
	const unique = `unique: {kind: payout, by: [body.a, body.b], for: 1d}}`
	for want, rules := range map[string][]string{
		"unique needs continue":    {`{name: a, match: {upstream: billing}, action: allow, ` + unique},
		"must name its upstream":   {`{name: a, match: {}, continue: true, ` + unique},
		`rule "small" comes first`: {budgetRule("small", dailySum), uniqueRule("body.a")},
		`rule "a" comes first`:     {`{name: a, match: {path: /Customers/7/}, action: allow}`, uniqueRule("body.a")},
		"with record: access":      {`{name: a, match: {upstream: billing}, continue: true, ` + unique, `{name: b, match: {methods: [GET]}, action: allow, record: access}`},
		"would never collide":      {uniqueRule("body.a"), `{name: a, match: {upstream: files}, continue: true, ` + unique},
		"or order of values":       {uniqueRule("form.b, form.a"), `{name: a, match: {upstream: files}, continue: true, ` + unique},
		"a text or a whole number": {uniqueRule("has(body.a)")},
		"cannot read the preview":  {uniqueRule("preview.a")},
		`no variable "invoice"`:    {uniqueRule("vars.invoice")},
	} {
		require.ErrorContains(t, problems(t, sections(ruledSections(rules))), want)
	}
	parse(t, ruledSections([]string{`{name: a, match: {caller: job}, action: deny}`, `{name: b, match: {methods: [GET]}, action: allow, record: access}`, uniqueRule("body.a"), askRule}))
}

func TestEqualAndSimilarValues(t *testing.T) {
	t.Parallel()
	const upper = "string(body.a).upperAscii()"
	share := func(a, b [][32]byte) bool {
		return slices.ContainsFunc(a, func(hash [32]byte) bool { return slices.Contains(b, hash) })
	}
	for _, tt := range []struct{ by, first, second, want string }{
		{"body.a", "Nord Bau AG", "Nord\u00a0Bau\u202fAG", "equal"},
		{"body.a", "4711", "4711\x00\x00", "equal"},
		{"body.a", "A-4", "A\u2011\uff14\ufe0f", "equal"},
		{"body.a", "ガ1", "ｶﾞ\u3164\u034f1", "equal"},
		{upper, "März", "Ma\u0308rz", "equal"},
		{upper, "a-1", "\uff41-1", "equal"},
		{`body.a.split("\n")[1]`, "x\nA\u00a01", "y\nA 1", "equal"},
		{"body.a", "0051877", "51877", "similar"},
		{"body.a", "СЧ-12", "сч-12", "similar"},
		{"body.a", "JAN 11 01", "JAN1101", "similar"},
		{"body.a", "2027-042", "2027/42", "similar"},
		{"body.a", "Straße №1", "STRASSE 1", "similar"},
		{"body.a", "AC-1", "\u0410\u0421-1", "similar"},
		{"body.a", "İST-1", "ıst-1", "similar"},
		{"body.a", "٠١٢٩", "129", "similar"},
		{"body.a", "Ü1", "U1", "similar"},
		{"body.a", "Société-É7", "SOCIETE E7", "similar"},
		{"body.a", "Nº 102", "N° 102", "similar"},
		{"body.a", "Nº 102", "No. 102", "similar"},
		{"body.a", "№ 102", "N° 102", "similar"},
		{"body.a", "Łódź", "Lodz", "similar"},
		{"body.a", "Søren", "SOREN", "similar"},
		{"body.a", "Đà Nẵng Æ", "Da Nang AE", "similar"},
		{"body.a", "Müller", "Mueller", "similar"},
		{"body.a", "INV-104", "INVー104", "similar"},
		{"body.a", "Oʼ Neil", "O'Neil", "similar"},
		{"body.a", "m²", "m2", ""},
		{"body.a", "100", "10", ""},
		{"body.a", "101", "11", ""},
		{"body.a", "ガ1", "カ1", ""},
	} {
		c := parse(t, ruledSections([]string{uniqueRule(fmt.Sprintf("%q", tt.by)), `{name: rest, match: {}, action: allow}`}))
		spellings := func(value string) *approvals.Spellings {
			body, err := json.Marshal(map[string]string{"a": value})
			require.NoError(t, err)
			return explainPost(c, string(body)).Plan.Unique[0].Spellings
		}
		a, b := spellings(tt.first), spellings(tt.second)
		require.Equal(t, tt.want == "equal", share(a.Equal, b.Equal), tt)
		require.Equal(t, tt.want != "", share(a.Similar, b.Similar), tt)
	}
}

// TestHashesOfSpellingsAreStable pins their format, on which stored digests depend.
func TestHashesOfSpellingsAreStable(t *testing.T) {
	t.Parallel()
	c := parse(t, ruledSections([]string{uniqueRule("body.a"), `{name: rest, match: {}, action: allow}`}))
	hash := func(text string) [32]byte { return sha256.Sum256(fmt.Appendf(nil, "payout\n%d:%s", len(text), text)) }
	want := &approvals.Spellings{Equal: [][32]byte{hash("R 01-02")}, Similar: [][32]byte{hash("r12"), hash("r102")}}
	require.Equal(t, want, explainPost(c, `{"a":"R\u00a001-02"}`).Plan.Unique[0].Spellings)
	want = &approvals.Spellings{Equal: [][32]byte{hash("Ø1")}, Similar: [][32]byte{hash("ø1"), hash("o1"), hash("oe1")}}
	require.Equal(t, want, explainPost(c, `{"a":"Ø1"}`).Plan.Unique[0].Spellings, "0.11.0 stored only the first")
}

func askingRule(by string) string {
	return strings.Replace(uniqueRule(by), "400d", "400d, copies: ask", 1)
}

func TestCopiesThatAskCompareAmounts(t *testing.T) {
	t.Parallel()
	asks := parse(t, ruledSections([]string{askingRule("body.a"), askRule}))
	value := func(c *policy.Config, a string) approvals.Unique {
		e := explainPost(c, `{"a":`+a+`}`)
		require.Empty(t, e.Problem, a)
		return e.Plan.Unique[0]
	}
	for pair, want := range map[[2]string]bool{
		{"231.85", "231.850"}: true, {"12.5", `"12.50"`}: true, {"100", `"100.00"`}: true, {"100", "100.0"}: true, {"0.1", "1e-1"}: true,
		{"12.5", "125"}: false, {"1.05", "1.5"}: false, {"1.005", "1.05"}: false, {"23.185", "231.85"}: false,
	} {
		a, b := value(asks, pair[0]).Spellings, value(asks, pair[1]).Spellings
		require.Equal(t, want, slices.ContainsFunc(a.Similar, func(hash [32]byte) bool { return slices.Contains(b.Similar, hash) }), pair)
	}
	require.NotEmpty(t, value(asks, "null").Unreadable)

	refuses := parse(t, ruledSections([]string{uniqueRule("body.a"), askRule}))
	for _, a := range []string{"7", `"INV-07"`, `"2027.10"`} {
		before, after := value(refuses, a), value(asks, a)
		require.Equal(t, before.Hash, after.Hash, a)
		require.Equal(t, before.Spellings.Equal, after.Spellings.Equal, a)
		require.Subset(t, after.Spellings.Similar, before.Spellings.Similar, a)
	}
}

func TestCheckReportsACopyThatAsksNoOne(t *testing.T) {
	t.Parallel()
	warnings := func(rules ...string) string {
		return fmt.Sprint(parse(t, ruledSections(append([]string{askingRule("body.a")}, rules...))).Warnings())
	}
	const small = `{name: small, match: {upstream: billing, when: "body.amount < 5"}, action: allow}`
	require.ErrorContains(t, problems(t, sections(ruledSections([]string{askingRule("body.a"), small, askRule}))), `rule "small" allows these calls`)
	const large = `{name: large, match: {upstream: billing, methods: [POST], when: "body.amount >= 5"}, continue: true, unique: {kind: a, by: [body.a], for: 1d, copies: ask}}`
	require.ErrorContains(t, ruled(t, large, small, askRule).Warnings(), `rule "small" allows these calls`)
	require.Contains(t, warnings(budgetRule("small", dailySum)), "a copy is denied")
	require.NotContains(t, warnings(budgetRule("small", dailySum), askRule, `{name: rest, match: {}, action: allow}`), "copy")
}

func TestCheckWarnsOfWhatUniqueMisses(t *testing.T) {
	t.Parallel()
	warnings := func(operators string, rules ...string) string {
		config := ruledSections(append(rules, askRule))
		config["rules"] += "operators: " + operators + "\n"
		return fmt.Sprint(parse(t, config).Warnings())
	}
	const denyLists = `{name: one, match: {upstream: billing, when: "size(body.items) > 1"}, action: deny}`
	require.Contains(t, warnings("[bo]", uniqueRule("on_behalf_of")), "unique reads on_behalf_of")
	require.Contains(t, warnings("[bo]", uniqueRule(`"string(now)"`)), "unique reads now")
	require.Contains(t, warnings("[bo]", uniqueRule(`"body.items[0].ref"`)), "one item of body.items")
	require.Contains(t, warnings("[ana]", uniqueRule("body.a")), `every operator owns the caller "bot"`)
	require.Contains(t, warnings("[]", uniqueRule("body.a")), "there is no operator")
	require.NotRegexp(t, "unique|operator", warnings("[ana, bo]", denyLists, uniqueRule(`"body.items[0].ref", "body.a.split('-')[0]"`)))
}
