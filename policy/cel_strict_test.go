package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// verdictCase is a condition, a JSON body, and the result: "true", "false" or "error".
type verdictCase struct{ when, body, want string }

func requireVerdicts(t *testing.T, cases []verdictCase) {
	t.Helper()
	for _, tt := range cases {
		if got := judge(t, tt.when, withBody(tt.body, "application/json")); got != tt.want {
			t.Errorf("%s with %s is %s, want %s", tt.when, tt.body, got, tt.want)
		}
	}
}

func TestE2EComparingDifferentTypesIsAnError(t *testing.T) {
	t.Parallel()
	samples := []string{`true`, `1`, `"1"`, `[1]`, `{"k": 1}`}
	var cases []verdictCase
	for _, form := range []string{
		`body.x == @`, `@ == body.x`, `!(body.x != @)`, `body.x in [@]`, `@ in body.list`, `body.list == [@]`, `[@] in [body.list]`,
		`body.deep == {"a": [@]}`, `{"a": [@]} == body.deep`, `body.list.exists(v, v == @)`, `body.list.all(v, v in [@])`,
		`body.list.exists_one(v, v == @)`, `size(body.list.filter(v, v == @)) == 1`, `body.list.map(v, [v]) == [[@]]`, `(body.x == @ ? 1 : 2) == 1`,
	} {
		for _, literal := range samples {
			for _, sent := range samples {
				want := "error"
				if sent == literal {
					want = "true"
				}
				body := strings.ReplaceAll(`{"x": @, "list": [@], "deep": {"a": [@]}}`, "@", sent)
				cases = append(cases, verdictCase{strings.ReplaceAll(form, "@", literal), body, want})
			}
		}
	}
	requireVerdicts(t, append(cases, []verdictCase{
		{`body.x in {"42": 1}`, `{"x": 42}`, "error"},
		{`body.x in {42: 1}`, `{"x": "42"}`, "error"},
		{`{42: true}[body.x]` + ` == true`, `{"x": "42"}`, "error"},
		{`42 in body`, `{"42": 1}`, "error"},
		{`body.x in query_all || body.x in vars`, `{"x": 42}`, "error"},
		{`body.x == vars.id`, `{"x": 42}`, "error"},
		{`body.x in caller.owners`, `{"x": 42}`, "error"},
		{`body.x == now`, `{"x": "2026-11-23T12:00:00Z"}`, "error"},
		{`body == [1, 2]`, `[3, "2"]`, "error"},
		{`42 in body`, `[1, "42"]`, "error"},
		{`has(body.options.force)`, `{"options": "force=true"}`, "error"},
		{`has(body.force)`, `"{\"force\": true}"`, "error"},
		{`has(body.force)`, `[{"force": true}]`, "error"},
	}...))
	got := conditionalPlan(t, conditional(t, `body.force == true`), withBody(`{"force": "true"}`))
	require.Equal(t, unclear+"body.force: a value is compared with one of another type", got.Reason)
}

func TestLegalComparisons(t *testing.T) {
	t.Parallel()
	requireVerdicts(t, []verdictCase{
		{`body.x == null`, `{"x": "a"}`, "false"},
		{`body.x != null`, `{"x": {}}`, "true"},
		{`body.x == true`, `{"x": null}`, "false"},
		{`body.x in [1, null]`, `{"x": 2}`, "false"},
		{`body.x in [1, null]`, `{"x": null}`, "true"},
		{`body.x in body`, `{"x": null}`, "false"},
		{`body == {"a": [1]}`, `{"a": [null]}`, "false"},
		{`has(body.x.y) || type(body.x) != null_type`, `{"x": null}`, "false"},
		{`body.x in [42, 43]`, `{"x": 42.0}`, "true"},
		{`body.x in {42: 1}`, `{"x": 4.2e1}`, "true"},
		{`body == {"a": [1.0, 2u]}`, `{"a": [1, 2.0]}`, "true"},
		{`body == [1]`, `[1, "a"]`, "false"},
		{`42 in body`, `["a", 42]`, "true"},
		{`body.x in []`, `{"x": 1}`, "false"},
		{`type(body.x) == string && body.x == "a"`, `{"x": 1}`, "false"},
		{`type(body) == map && type(body.x) == list`, `{"x": []}`, "true"},
		{`string(body.x) == "true"`, `{"x": true}`, "true"},
	})
}

func TestOnlyWhatAConditionReadsCanFail(t *testing.T) {
	t.Parallel()
	var cases []verdictCase
	for _, odd := range []string{
		`"x": 12345678901234567890123`, `"x": 1e999`, `"x": -1e-999`, `"x": "\ud83d"`, `"x": 1, "x": 2`, `"x": 1, "\u0078": 1`, `"x": 1, "X": 2`,
		`"x": {"http_proxy": "a", "HTTP_PROXY": "a"}`, `"x": [[1e999]]`, `"x": {"a\ud800": 1}`,
	} {
		body := `{"amount": 5, ` + odd + `}`
		cases = append(cases,
			verdictCase{`body.amount == 5 && body != null && !has(body.y) && has(body.x) && "x" in body`, body, "true"},
			verdictCase{`body.amount > 5`, body, "false"},
			verdictCase{`body.x == body.x`, body, "error"},
			verdictCase{`body.x != body.x`, body, "error"},
			verdictCase{`!(body.x in [body.x])`, body, "error"},
			verdictCase{`body.all(k, body[k] == body[k])`, body, "error"},
			verdictCase{`body == body`, body, "error"},
		)
	}
	requireVerdicts(t, append(cases, []verdictCase{
		{`body.amount == 5`, `{"amount": 5, "x": ` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + `}`, "true"},
		{`body.env.PATH == "/bin"`, `{"env": {"PATH": "/bin", "http_proxy": "a", "HTTP_PROXY": "b"}}`, "true"},
		{`body[0] == 1 && size(body) == 2`, `[1, 1e999]`, "true"},
		{`body.exists(n, n > 5)`, `[1, 1e999]`, "error"},
		{`5 in body`, `[1, 1e999]`, "error"},
		{`size(body.filter(n, n > 5)) > 0`, `[1, 1e999]`, "error"},
		{`type(body.n) == int && body.n > 5`, `{"n": 12345678901234567890123}`, "error"},
		{`has(body.force)`, `{"force\ud800": true}`, "error"},
		{`has(body.options.force)`, `{"options": {"force": true}, "options": {}}`, "error"},
		{`has(body.options.force)`, `{"Options": {"force": true}, "options": {}}`, "error"},
		{`body == {"force": true}`, `{"Force": true}`, "error"},
		{`{"force": true} == body`, `{"Force": true}`, "error"},
		{`body in [{"force": true}]`, `{"force": true, "Force": true}`, "error"},
	}...))
}

func TestUnreadQueryParametersCannotFail(t *testing.T) {
	t.Parallel()
	for _, odd := range []string{"q=100%", "q=%ff", "q=a;b", "fields=a;b=c", "q[[[[[[[[[=1", "q=1&Q=2"} {
		call := customer()
		call.Query = "hard=true&" + odd
		require.Equal(t, "true", judge(t, `query.hard == "true" && query_all.hard == ["true"] && !has(query.x) && headers["x-team"] == "core"`, call), odd)
	}
}

func TestArithmeticMixesIntegersAndDecimals(t *testing.T) {
	t.Parallel()
	requireVerdicts(t, []verdictCase{
		{`body.price * body.qty == 19.98`, `{"price": 9.99, "qty": 2}`, "true"},
		{`body.qty * body.price > 20`, `{"price": 9.99, "qty": 2}`, "false"},
		{`body.price * 100 == 1999 && body.price * 100.0 == 1999.0`, `{"price": 19.99}`, "true"},
		{`body.price * 2 == 19.98 && int(body.price * 2) == 19`, `{"price": 9.99}`, "true"},
		{`body.qty * 0.1 == 0.3 && body.qty - 0.5 == 2.5 && body.qty / 2.0 == 1.5`, `{"qty": 3}`, "true"},
		{`body.a + body.b == 0.3`, `{"a": 0.1, "b": 0.2}`, "true"},
		{`size(body) * 1.5 == 3.0`, `[1, 2]`, "true"},
		{`body.a / body.b == 3 && body.a % body.b == 1`, `{"a": 7, "b": 2}`, "true"},
		{`body.a - body.b == 1`, `{"a": 9007199254740993, "b": 9007199254740992.0}`, "true"},
		{`body.a * body.b > 1`, `{"a": 9007199254740993, "b": 1.0}`, "error"},
		{`body.a + body.b > 1`, `{"a": 1e20, "b": 1}`, "error"},
		{`body.a * body.b > 1`, `{"a": 1e308, "b": 10}`, "error"},
		{`body.a * body.a > 0`, `{"a": 1e-300}`, "error"},
		{`body.a * body.a > 0`, `{"a": 9007199254740993}`, "error"},
		{`body.a / body.b > 1`, `{"a": 1.5, "b": 0}`, "error"},
		{`double(body.a) * 2 > 1`, `{"a": "NaN"}`, "error"},
		{`body.a * body.b > 1`, `{"a": "9.99", "b": 2}`, "error"},
		{`body.a + body.b == "ab" && body.l + [2] == [1, 2]`, `{"a": "a", "b": "b", "l": [1]}`, "true"},
	})
}

func TestEveryYAMLFormOfAConditionLoads(t *testing.T) {
	t.Parallel()
	const text = `body.amount > 1000 || body.city == "München"`
	want := parse(t, map[string]string{"rules": whenRule(text)})
	for _, form := range []string{
		text + " ", text + "  # in cents", "'" + text + "' # in cents", "\n        " + text,
		">-\n        " + text, ">\n        " + text, "|-\n        " + text, "> # in cents\n        " + text,
		">-\n        body.amount > 1000\n        || body.city == \"München\"",
		"body.amount > 1000 ||\n        body.city == \"München\"",
		"'body.amount > 1000 ||\n        body.city == \"München\"'",
		`"body.amount > 1000 || body.city == \"M\xFCnchen\""`,
	} {
		c := parse(t, map[string]string{"rules": whenRule(form)})
		require.Equal(t, text, c.Rules[0].Match.When, form)
		require.Equal(t, want.Digest, c.Digest, form)
		require.Empty(t, c.Warnings(), form)
	}
	require.Equal(t, "r", conditionalPlan(t, want, withBody(`{"amount": 1, "city": "M\u00fcnchen"}`)).Rule)
	requireVerdicts(t, []verdictCase{{`body in ["東京", "Москва", "שלום", "€", "🚀"]`, `"東京"`, "true"}})
}

func TestADenialWithAnUnknownNameDoesNotLoad(t *testing.T) {
	t.Parallel()
	const (
		noBot = `no caller is named "Bot", so caller.name never matches it (did you mean "bot"?)`
		noAna = `no person is named "Ana", so caller.owners never matches it (did you mean "ana"?)`
	)
	for when, want := range map[string]string{
		`caller.name == "Bot"`:                         noBot,
		`"Bot" != caller.name`:                         noBot,
		`caller.name in ["bot", "Bot"]`:                noBot,
		`{"Bot": 5}[caller.name] > 1`:                  noBot,
		`["Bot"].exists(n, n == caller.name)`:          noBot,
		`"Ana" in caller.owners`:                       noAna,
		`caller.owners == ["Ana"]`:                     noAna,
		`caller.owners[0] == "Ana"`:                    noAna,
		`caller.owners.exists(o, o in ["Ana"])`:        noAna,
		`on_behalf_of == "security"`:                   `no person is named "security", so on_behalf_of never matches it`,
		`on_behalf_of == "bo@example.com"`:             `on_behalf_of holds a person's name, so it never equals the account "bo@example.com" (did you mean "bo"?)`,
		`on_behalf_of.endsWith("@example.com")`:        `endsWith("@example.com") matches the name of no configured person`,
		`caller.name.matches("^ci-")`:                  `matches("^ci-") matches the name of no configured caller`,
		"method != \"P\u041eST\"":                      `a word mixes Latin and Cyrillic or Greek letters`,
		`caller.name.startsWith("b")`:                  "",
		`on_behalf_of in ["", "bo"]`:                   "",
		`caller.name.upperAscii() == "BOT"`:            "",
		`body.by == caller.name && body.name == "Bot"`: "",
	} {
		requireProblem(t, guarded(when), want)
	}
}

// requireProblem checks that a rule has exactly one problem, which contains want, or no warning if want is "".
func requireProblem(t *testing.T, rule, want string) {
	t.Helper()
	if want == "" {
		require.Empty(t, ruled(t, rule).Warnings())
		return
	}
	found := problems(t, sections(ruledSections([]string{rule})))
	require.Len(t, found, 1, want)
	require.Contains(t, found[0].String(), want)
}

func TestPathVariables(t *testing.T) {
	t.Parallel()
	c := ruled(t, `{name: r, action: deny, match: {path: "/a/{accountId}/{ID}/{user-id}", when: 'vars.accountId + vars.ID + vars["user-id"] == "123"'}}`)
	require.Equal(t, "r", plan(t, c, "bot", "GET", "/a/1/2/3").Rule)

	rule := func(path string) string { return `{name: r, action: deny, match: {path: "` + path + `"}}` }
	for path, want := range map[string]string{
		"/$TENANT/refunds": "$TENANT is not expanded", "/t-$(tenant)/refunds": "$(tenant) is not expanded", "/$batch": "", "/%24TENANT": "",
	} {
		requireProblem(t, rule(path), want)
	}
	for _, path := range []string{"/${TENANT}/refunds", "${TENANT}/refunds"} {
		found := problems(t, sections(ruledSections([]string{rule(path)})))
		require.Len(t, found, 1)
		require.Contains(t, found[0].Message, "${TENANT} is not expanded")
	}
}
