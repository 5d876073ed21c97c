package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

const byGroups = `email: true, roles: {claim: groups, scope: groups, auditors: [audit], operators: [platform]}}`

// setupRoles starts a console whose roles come from a login's groups claim.
func setupRoles(t *testing.T) (h *fixture, p *provider, text string) {
	t.Helper()
	h, p = setupProvider(t)
	text = withProvider(strings.Replace(configuration, "email: true}", byGroups, 1), p)
	h.reload(t, text)
	return h, p, text
}

// logInWithGroups logs a person in at the provider, with this groups claim.
func (h *fixture) logInWithGroups(t *testing.T, p *provider, name string, groups any) *browser {
	t.Helper()
	p.set(name+"@example.com", map[string]any{"groups": groups})
	g := h.visitor(t)
	require.Contains(t, g.get(loginAt(p, "/console/")).body, "<span>"+name+"</span>")
	return g
}

func TestE2EEveryPageForEveryClaimedRole(t *testing.T) {
	t.Parallel()
	h, p, _ := setupRoles(t)
	auditor, operator := policy.Roles{Auditor: true}, policy.Roles{Operator: true}
	h.tryAll(t, map[string]role{
		"a stranger in the group of auditors":  {guest: h.logInWithGroups(t, p, "sam", []string{"all", "audit"}), roles: auditor, stranger: true},
		"a stranger in the group of operators": {guest: h.logInWithGroups(t, p, "sam", "platform"), roles: operator, stranger: true},
		"a person with similar groups":         {guest: h.logInWithGroups(t, p, "sam", []string{"Audit", "audit ", "platform-x"}), stranger: true},
		"a person with an unusable claim":      {guest: h.logInWithGroups(t, p, "bo", map[string]any{"audit": true})},
		"an auditor of the configuration":      {guest: h.logInWithGroups(t, p, "vera", nil), roles: auditor},
	})
}

func TestE2EClaimedRoleFollowsProvider(t *testing.T) {
	t.Parallel()
	h, p, text := setupRoles(t)
	sam := h.logInWithGroups(t, p, "sam", []string{"audit"})
	require.Equal(t, http.StatusOK, sam.get("/console/audit").status)
	age := func() {
		_, err := h.pool.Exec(t.Context(), `UPDATE console_sessions SET created_at = created_at - interval '61 minutes' WHERE ended_at IS NULL`)
		require.NoError(t, err)
	}
	age()
	require.Contains(t, sam.get("/console/").body, "/console/policies", "the menu still leads there")
	require.Equal(t, http.StatusForbidden, sam.send(http.MethodGet, "/console/audit", nil, http.Header{"Sec-Fetch-Mode": {"cors"}}).status, "without being asked the provider's word is too old")
	late := sam.post("/console/policies", url.Values{"path": {"/refunds"}})
	require.Equal(t, http.StatusForbidden, late.status)
	require.Contains(t, late.body, "This action needs a recent login")
	require.Contains(t, late.body, "&amp;to=%2Fconsole%2Fpolicies\">Log in again", "and back to the form")
	require.Equal(t, http.StatusOK, sam.get("/console/audit").status, "the provider said it again on the way")
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/sam"), "\n"), "they logged in again")

	p.set("sam@example.com", map[string]any{"groups": []string{"all"}})
	require.Equal(t, http.StatusOK, sam.get("/console/audit").status, "within the hour")
	age()
	require.Equal(t, http.StatusForbidden, sam.get("/console/audit").status, "it does not say so any more")

	sam = h.logInWithGroups(t, p, "sam", []string{"audit"})
	h.reload(t, strings.Replace(text, "auditors: [audit], ", "", 1))
	require.Equal(t, http.StatusForbidden, sam.get("/console/audit").status, "the configuration does not say so any more")
}
