package console_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTriedCallIsRefusedWhereTheServiceRefusesIt(t *testing.T) {
	t.Parallel()
	vera := setup(t).as(t, "vera")
	try := func(path, person string) string {
		return vera.post("/console/policies", url.Values{
			"caller": {"payroll"}, "method": {"POST"}, "upstream": {"billing"}, "path": {path}, "person": {person},
		}).body
	}
	for path, why := range map[string]string{
		"/projects/group%2Fproject": "path encodes a slash", "/%74ransfers": "path encodes a letter", "/transfers?a=%zz": "query has an invalid escape",
	} {
		page := try(path, "")
		require.Contains(t, page, "It would be refused: request is not allowed: "+why)
		require.NotContains(t, page, "by rule <b>")
	}
	require.Contains(t, try("/transfers", "mallory"), "There is no person")
}

func TestPoliciesPageShowsTheSettingsOfARule(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "rules:\n", `rules:
  - {name: small, match: {path: /credits}, action: allow, budget: {sum: body.amount, max: 10000, per: 1h}, redact: [body.iban]}
`, 1)+`runs:
  - {name: deploy, callers: [payroll], covers: [change], max_calls: 7, stages: [{name: s, need: [{from: [security], approvals: 2}], notify: {channel: "#c"}}]}
`)
	page := h.as(t, "vera").get("/console/policies").body
	for _, want := range []string{"allows within a budget", "a total amount of 10,000 per hour", "<code>body.iban</code>", "Up to 7 calls under the rule change"} {
		require.Contains(t, page, want)
	}
}
