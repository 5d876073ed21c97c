package policy_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/policy"
)

func TestASettingThatCannotApplyIsReported(t *testing.T) {
	t.Parallel()
	const ask, grant = "stages: " + stageForBo, "grants: {max_duration: 1h, max_calls: 5, same: [%s]}, stages: " + stageForBo
	for rule, want := range map[string]string{
		"{upstream: billing}, redact: [args.token], " + ask:                                             "write query.token, headers.token or body.token",
		"{}, redact: [args.body.password], " + ask:                                                      "write body.password",
		`{upstream: billing, when: 'tool == "billing_delete"'}, action: deny`:                           "the condition reads tool",
		`{upstream: billing, when: 'has(args.force)'}, action: deny`:                                    "the condition reads args",
		`{when: 'tool == "billing_request"'}, action: deny`:                                             `names a tool of upstream "billing"`,
		`{tool: billing_request}, action: deny`:                                                         `names a tool of upstream "billing"`,
		`{upstream: tools, when: 'query.force == "true"'}, action: deny`:                                "use tool or args.FIELD",
		`{tool: remove, when: 'headers["x-a"] == "1"'}, action: deny`:                                   "the condition reads headers",
		"{upstream: billing}, summary: {title: '{{ args.id }}'}, " + ask:                                "the summary reads args",
		"{upstream: billing}, action: allow, budget: {sum: args.n, max: 5, per: 1h}":                    "the budget reads args",
		"{upstream: tools}, redact: [headers.x-pin], " + ask:                                            "has no headers",
		"{}, redact: [preview.notes], " + ask:                                                           "write body.notes",
		"{upstream: tools}, preview: {path: /a}, " + ask:                                                "preview has no effect",
		"{upstream: tools}, success: [200], " + ask:                                                     "success has no effect",
		`{}, redact: ["body.pass*"], ` + ask:                                                            "is no pattern",
		`{}, redact: ["body.**.pin"], ` + ask:                                                           "is no pattern",
		`{when: 'headers["user-agent"] == "a"'}, action: deny`:                                          "never part of a call",
		`{when: 'path.contains("?force=true")'}, action: deny`:                                          "test query.NAME",
		`{upstream: tools, when: 'method == "DELETE"'}, action: deny`:                                   "the condition reads method",
		"{}, expires_in: 1h, action: deny":                                                              "no effect in a deny rule",
		"{upstream: billing}, " + fmt.Sprintf(grant, "args.id"):                                         "args.id cannot be pinned",
		"{upstream: tools}, " + fmt.Sprintf(grant, "query.id"):                                          "query.id cannot be pinned",
		"{}, redact: [query.pin_code], " + fmt.Sprintf(grant, "body.pinCode"):                           "hidden from approvers",
		`{upstream: git, path: "/api/v4/projects/{id}/variables"}, ` + fmt.Sprintf(grant, "body.value"): "hidden from approvers",

		`{}, redact: ["body.*.pin", "query.*", "body.a[*].pin"], ` + ask:             "",
		`{when: 'path.matches("(?i)^/users?/a")'}, action: deny`:                     "",
		"{upstream: tools}, redact: [args.token], " + ask:                            "",
		`{when: 'tool == "remove" || query.force == "true"'}, action: deny`:          "",
		`{upstream: billing, when: 'body.exists(tool, tool == "a")'}, ` + ask:        "",
		"{upstream: git, path: /api/v4/issues}, " + fmt.Sprintf(grant, "body.value"): "",
	} {
		config := map[string]string{
			"upstreams": `upstreams: [{name: billing, base_url: "https://a.internal", mcp: true}, {name: tools, base_url: "https://b.internal", protocol: mcp},` +
				` {name: git, base_url: "https://c.internal", preset: gitlab}]` + "\n",
			"rules": "rules:\n  - {name: a, match: " + rule + "}\n",
		}
		hidesNothing := regexp.MustCompile(`body.token|no headers|body.notes|no pattern`).MatchString(want)
		switch {
		case want == "":
			require.Empty(t, parse(t, config).Warnings(), rule)
		case strings.HasSuffix(rule, "}, action: deny"), hidesNothing: // a denial that misses its calls
			require.ErrorContains(t, problems(t, sections(config)), want, rule)
		default:
			require.ErrorContains(t, parse(t, config).Warnings(), want, rule)
		}
	}
}

func TestAConditionSeesTheReadingsOfATemplate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		when         string
		asks, passes []string
	}{
		{`path.endsWith("/purge")`, []string{"purge", "purge.json", "PURGE.xml", "purge.json/"}, []string{"purged", "purge-all.json"}},
		{`vars.verb in ["stop", "purge"]`, []string{"purge.json", "Purge.JSON/"}, []string{"start.json"}},
		{`path.endsWith("/deleteAll")`, []string{"deleteall", "DELETEALL.json", "deleteAll/"}, []string{"delete"}},
		{`vars.verb.startsWith("deleteA") && path.startsWith("/B/")`, []string{"deleteall"}, []string{"deleteb"}},
		{`path.matches("^/b/[0-9]+/deleteAll$")`, []string{"deleteall.json"}, []string{"deleteallx"}},
		{`path.split("/")[3] == "Purge"`, []string{"purge.json"}, []string{"a.json"}},
		{`path.lowerAscii().endsWith("/purge")`, []string{"Purge.json"}, []string{"a.json"}},
		{`path == "/b/1/orders.json"`, []string{"orders", "orders.xml"}, []string{"order"}},
		{`path.endsWith("/purge/")`, []string{"purge", "purge.json"}, []string{"a"}},
		{`!path.endsWith(".json")`, []string{"a", "a.xml"}, []string{"a.json"}},
		{`!vars.verb.endsWith("@example.com")`, []string{"bo@example.org"}, []string{"bo@example.com"}},
		{`vars.verb == "purge" || path.endsWith("/") && method == "GET"`, []string{"purge/", "Purge/"}, []string{"a/"}},
		{`vars.verb != "Scratch"`, []string{"scratch", "SCRATCH", "a"}, []string{"Scratch"}},
		{`!vars.verb.matches("^[A-Z]+-[0-9]+$")`, []string{"abc-1"}, []string{"ABC-1"}},
		{`vars.id != "1" || vars.verb == "purge"`, []string{"PURGE", "Purge.json/"}, []string{"A"}},
		{`vars.verb.substring(0, 4) == "Prod"`, []string{"prod-1", "PROD-1"}, []string{"test-1"}},
		{`!(path.split("/")[3] in ["Scratch", "Temp"])`, []string{"temp"}, []string{"Scratch", "Temp"}},
		{`path != "/b/1/health"`, []string{"a"}, []string{"health"}},
		{`path.endsWith(".pdf") || path.endsWith("/")`, []string{"a.pdf", "a.PDF"}, []string{"a", "a.txt"}},
	} {
		config := doubtful(t, "generic", "", `{name: guard, match: {path: "/b/{id}/{verb}", when: '`+c.when+"'}, "+needsOne+"}", allowRest)
		for _, verb := range c.asks {
			require.Equal(t, approvals.ActionApprove, explainWire(config, "POST /b/1/"+verb).Plan.Action, "%s: %s", c.when, verb)
		}
		for _, verb := range c.passes {
			require.Equal(t, approvals.ActionAllow, explainWire(config, "POST /b/1/"+verb).Plan.Action, "%s: %s", c.when, verb)
		}
	}
	const purge = `match: {when: 'path.endsWith("/purge")'}, `
	require.Contains(t, explainWire(doubtful(t, "generic", "", "{name: a, "+purge+needsOne+"}", allowRest), "POST /purge.json").Plan.Reason, "format suffix")
	require.Equal(t, "rest", explainWire(doubtful(t, "generic", "", "{name: a, "+purge+"action: allow}", lastRule), "POST /purge.json").Plan.Rule)
}

func TestADenialForNullNamesTheField(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"has(body.a) && body.a > 5":                  "body.a: it is null",
		`body.a.startsWith("x")`:                     "body.a: it is null",
		"int(body.a) == 1":                           "body.a: it is null",
		"body.a.exists(x, x == 1)":                   "body.a: it is null",
		"body.items.exists(i, i.n > 1)":              "i.n: it is null",
		"body.a != null && body.a > 1 || body.s > 1": "a value is not of the type",
	} {
		c := doubtful(t, "generic", "", "{name: guard, match: {when: '"+when+"'}, action: deny}", allowRest)
		require.Contains(t, explainWire(c, "POST /a"+jsonBody+`{"a":null,"s":"x","items":[{"n":null}]}`).Plan.Reason, want, when)
	}
}

func TestAPresetHidesItsSecretsInPreviewsAndGrants(t *testing.T) {
	t.Parallel()
	const variable, object = "/api/v4/projects/1/variables/A", `{"key":"kept","value":"canary","url":"https://me:canary@example.com"}`
	c := starter(t, "gitlab", "https://api.internal", `{name: mine, match: {methods: [PUT, DELETE]}, preview: {path: `+variable+
		`}, grants: {max_duration: 1h, max_calls: 5, same: [body.value]}, stages: `+stageForBo+"}")
	e := explainWire(c, "PUT "+variable+jsonBody+`{"value":"canary"}`)
	require.Nil(t, e.Plan.Grants)
	require.Contains(t, e.NoGrant, "redacts it")

	ticket := approvals.Ticket{Caller: "bot", Call: wire("DELETE " + variable), Plan: explainWire(c, "DELETE "+variable).Plan}
	read := fmt.Sprint(c.ReadPreview(ticket, []byte(object)))
	require.Contains(t, read, "kept")
	require.NotContains(t, read, "canary")

	ticket.Preview = &approvals.Preview{ // as an earlier release stored it
		Fields:  []approvals.SummaryField{{Label: "key", Value: `"kept"`}, {Label: "value", Value: `"canary"`}, {Label: "a[0].token", Value: `"canary…`}},
		Changes: []approvals.FieldChange{{Name: "value", Old: `"canary"`}}, Summary: &approvals.Summary{Title: "canary"},
	}
	shown := c.ForApprovers("bo", ticket)
	text := fmt.Sprint(*shown.ShownPreview(), shown.ShownSummary())
	require.Contains(t, text, "kept")
	require.NotContains(t, text, "canary")
	require.Equal(t, `"canary"`, ticket.Preview.Fields[1].Value, "the stored preview still matches its digest")
	require.Nil(t, c.ForApprovers("ana", ticket).ShownPreview(), "she owns the caller")
}

func TestStripeHidesACardNumberInEachForm(t *testing.T) {
	t.Parallel()
	c := starter(t, "stripe", "https://api.internal", "{name: mine, match: {methods: [POST]}, stages: "+stageForBo+"}")
	for _, request := range []string{jsonBody + `{"card":{"number":"canary"}}`, "?external_account[number]=canary", "?a[source][number]=canary"} {
		call := wire("POST /v1/accounts" + request)
		masked, _ := display.NewRedaction(explainWire(c, "POST /v1/accounts"+request).Plan.Redact).Call(call)
		require.NotContains(t, masked.Query+string(masked.Body), "canary")
	}
}

func TestBudgetCannotAddUpARedactedAmount(t *testing.T) {
	t.Parallel()
	const (
		few  = "{name: few, match: {methods: [POST]}, action: allow, budget: {sum: body.amount, max: 5, per: 1h}"
		hide = ", redact: [body.amount]}"
	)
	for rules, loads := range map[string]bool{
		few + hide: false,
		"{name: all, match: {}, continue: true" + hide + ", " + few + "}":                             false,
		"{name: one, match: {}, action: allow, budget: {calls: 1, per: 1h}" + hide + ", " + few + "}": false,
		"{name: puts, match: {methods: [PUT]}, continue: true" + hide + ", " + few + "}":              true,
		few + ", redact: [body.iban]}": true,
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(map[string]string{"rules": "rules: [" + rules + "]\n"})), getenv)
		if loads {
			require.NoError(t, err, rules)
		} else {
			require.ErrorContains(t, err, "a budget stores its amounts unencrypted", rules)
		}
	}
}

func TestDenialWithTheBasePathDoesNotLoad(t *testing.T) {
	t.Parallel()
	config := func(path string) string {
		return sections(map[string]string{
			"upstreams": `upstreams: [{name: billing, base_url: "https://a.internal/v1"}]` + "\n",
			"rules":     `rules: [{name: a, match: {path: "` + path + `"}, action: deny}]` + "\n",
		})
	}
	for _, path := range []string{"/v1/users/{id}", "/proxy/billing/users"} {
		require.ErrorContains(t, problems(t, config(path)), "only what follows", path)
	}
	_, err := policy.Parse("config.yaml", []byte(config("/v10/users")), getenv)
	require.NoError(t, err)
}

func TestErrorDoesNotQuoteTheBaseURL(t *testing.T) {
	t.Parallel()
	found := problems(t, sections(map[string]string{"upstreams": `upstreams: [{name: billing, base_url: "https://a.internal/T0/hunter22hunter22", timeuot: 3s}]` + "\n"}))
	require.NotContains(t, found.Error(), "hunter22")
}
