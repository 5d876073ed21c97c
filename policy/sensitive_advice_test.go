package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

const sensitiveLookup = `people: [{name: ana, slack: U0ANA}, {name: bo, slack: U0BO}]
upstreams: [{name: crm, base_url: "https://crm.example.com"}]
callers: [{name: office, upstreams: [crm]}]
forms:
  - name: find
    title: Find a customer
    for: [ana]
    caller: office
    fields: [{name: mail, label: E-mail, type: text}]
    call: {upstream: crm, method: GET, path: /customers, query: {email: "{{ fields.mail }}"}}
rules:
  - {name: find, match: {methods: [GET]}, sensitive: true, stages: [{name: a, need: [{from: [bo], approvals: 1}]}]}
`

func TestCheckAdvisesOnWhatSensitiveCannotCover(t *testing.T) {
	t.Parallel()
	advice := func(pairs ...string) policy.Problems {
		c, err := policy.Parse(inputs+"config.yaml", []byte(strings.NewReplacer(pairs...).Replace(sensitiveLookup)), getenv)
		require.NoError(t, err)
		return c.Advice()
	}
	require.ErrorContains(t, advice(), `the field "mail" is in the query of a sensitive call`)
	require.ErrorContains(t, advice("type: text", "type: text, pattern: '.+@.+'"), "stays in the audit log")
	require.Empty(t, advice("sensitive: true", "sensitive: false"))
	require.Empty(t, advice("sensitive: true", "sensitive: true, batch: true, redact: [query.email]"))
	require.Empty(t, advice("type: text", `type: text, pattern: '\d+'`))
	require.ErrorContains(t, advice("[GET]}", "[GET, PATCH]}, batch: true"), "a sensitive call with a body is never batched")
	const budget = "rules:\n  - {name: few, match: {methods: [GET]}, action: allow, budget: {calls: 5, per: 1h}}\n"
	require.ErrorContains(t, advice("rules:\n", budget), `the calls within the budget of "few" are not`)
	require.Empty(t, advice("rules:\n", strings.Replace(budget, "action:", "sensitive: true, action:", 1), "type: text", `type: text, pattern: '\d+'`))
}
