package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
)

const olgasKey = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"

// setupWithKey serves a console where olga, an operator and approver, has a personal key.
func setupWithKey(t *testing.T) *fixture {
	t.Helper()
	h := setup(t, func(_ *fixture, c *console.Config) { c.Choice = false })
	h.reload(t, strings.NewReplacer("{name: olga,", "{name: olga, key_sha256: "+olgasKey+",", "[ana, bo, chen]", "[bo, chen, olga]").Replace(configuration))
	return h
}

func (h *fixture) keyToken(t *testing.T, person string, life time.Duration) url.Values {
	t.Helper()
	token, _, err := h.store.OfferKeyLogin(t.Context(), approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "api"}, olgasKey, life)
	require.NoError(t, err)
	return url.Values{"token": {token}}
}

func TestKeyLoginLinkWorksOnceAndLeadsToTheWantedPage(t *testing.T) {
	t.Parallel()
	h := setupWithKey(t)
	page, olga := "/console/t/"+h.submit(t, "/refunds", "").ID, h.visitor(t)
	require.Contains(t, olga.get(page).body, "countersign login --server "+h.url)
	token := h.keyToken(t, "olga", time.Hour)
	require.Contains(t, h.visitor(t).get("/console/login/key?"+token.Encode()).body, "Log in as olga?", "a scanner does not use it up")
	require.Equal(t, http.StatusForbidden, olga.send(http.MethodPost, "/console/login/key", token, http.Header{"Sec-Fetch-Site": {"cross-site"}}).status)
	require.Equal(t, page, olga.post("/console/login/key", clone(token)).url)
	require.Equal(t, http.StatusOK, olga.get("/console/operations").status)

	for what, refused := range map[string]url.Values{
		"used": token, "expired": h.keyToken(t, "olga", -time.Second), "forged": {"token": {"AAAA" + token.Get("token")}}, "empty": {},
	} {
		require.Equal(t, http.StatusNotFound, h.visitor(t).post("/console/login/key", refused).status, what)
	}
	require.Equal(t, http.StatusForbidden, h.visitor(t).post("/console/login/key", h.keyToken(t, "bo", time.Hour)).status, "the key is not his")
	require.Subset(t, strings.Fields(strings.Join(h.serviceEvents(t, "person/olga"), " ")), []string{"login.link_issued", "session.opened"})

	unused := h.keyToken(t, "olga", time.Hour)
	h.reload(t, configuration)
	require.Contains(t, olga.get("/console/operations").body, "<h1>Log in</h1>", "the session ends with its key")
	require.Equal(t, http.StatusForbidden, h.visitor(t).post("/console/login/key", unused).status)
}

func TestE2EKeySessionCannotEnrolOrBypassAPasskey(t *testing.T) {
	t.Parallel()
	h := setupWithKey(t)
	olga := h.visitor(t)
	olga.post("/console/login/key", h.keyToken(t, "olga", time.Hour))
	require.NotContains(t, olga.get("/console/passkeys").body, "Add a passkey")
	for _, path := range []string{"passkeys/begin", "passkeys/add", "passkeys/confirm", "passkeys/revoke", "slack/link/x", "slack/confirm", "slack/unlink"} {
		got := olga.post("/console/"+path, url.Values{})
		require.Equal(t, http.StatusForbidden, got.status, path)
		require.Contains(t, got.body, "A login with a personal key does not allow this", path)
	}
	confirmer := approvals.Actor{Kind: approvals.ActorPerson, Name: "vera", Via: "console"}
	require.NoError(t, h.store.ConfirmPasskey(t.Context(), h.addPasskey(t, "olga", newAuthenticator(t), false), confirmer))
	id := h.submit(t, "/payouts", payout).ID
	require.Contains(t, olga.post("/console/t/"+id+"/decide", with(olga.form(id), "verdict", "approve")).body, "needs a passkey")
	require.Empty(t, h.ticket(t, id).Decisions)
	id = h.submit(t, "/refunds", "").ID
	olga.post("/console/t/"+id+"/decide", with(olga.form(id), "verdict", "approve"))
	require.Len(t, h.ticket(t, id).Decisions, 1, "another rule needs no passkey")
}
