package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretStaysHiddenIfAnotherRuleDecides(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "2/h", "100/h", "  - {name: change,", `  - {name: freeze, match: {methods: [PUT]}, action: deny}
  - {name: login, match: {path: /login}, action: allow, redact: [query.code]}
  - {name: small, match: {path: /small, when: "false"}, action: allow, redact: [query.code]}
  - {name: few, match: {path: /few}, action: allow, redact: [query.code], budget: {calls: 1, per: 1h}}
  - {name: change,`)
	redacts := func(method, path, more string) []string {
		submit := `{"upstream":"api","method":"` + method + `","path":"` + path + `","query":{"code":"t"` + more + `}}`
		return p.stored(t, p.keyed(t, p.key, "/v1/tickets", submit).id(t)).Plan.Redact
	}
	hidden := []string{"query.code"}
	require.Equal(t, hidden, redacts("PUT", "/login", ""), "denied by a rule")
	require.Equal(t, hidden, redacts("POST", "/login", `,"_method":"PUT"`), "denied without a rule")
	for _, path := range []string{"/login/", "/Login", "/login.json", "/few", "/few"} {
		require.Equal(t, hidden, redacts("POST", path, ""), path)
	}
	require.Empty(t, redacts("POST", "/small", ""), "the rule's condition says that it is not meant")
	require.Empty(t, redacts("POST", "/elsewhere", ""))
}

func TestE2EAllowedCallsOfARunAreNotRateLimited(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "  - {name: change,", "  - {name: parts, match: {path: /part}, action: allow}\n  - {name: change,")
	_, key := p.startedRun(t, p.key, "deploy")
	for range 4 {
		require.Equal(t, "done", string(p.send(t, "PUT", "/proxy/api/part", "x", "Authorization", "Bearer "+key).raw))
	}
}
