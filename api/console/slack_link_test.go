package console_test

import (
	"crypto/sha256"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/sessions"
)

// offer creates a one-time link for a Slack account, and returns its path.
func (h *fixture) offer(t *testing.T, user, email string) string {
	t.Helper()
	token := "token-of-" + user
	hash := sha256.Sum256([]byte(token))
	a := sessions.SlackAccount{User: user, Team: "T1", Name: "Somebody <b>", Email: email}
	require.NoError(t, h.store.OfferSlackLink(t.Context(), a, hash[:], time.Hour))
	return "/console/slack/link/" + token
}

func (h *fixture) links(t *testing.T) map[string]bool {
	t.Helper()
	all, err := h.store.SlackLinks(t.Context())
	require.NoError(t, err)
	out := make(map[string]bool)
	for _, l := range all {
		out[l.Person+" is "+l.User] = l.Counts()
	}
	return out
}

func TestSlackLinkWorksOnce(t *testing.T) {
	t.Parallel()
	h := setup(t)
	path := h.offer(t, "U1", "bo@example.com")
	require.Contains(t, h.visitor(t).get(path).body, "<h1>Log in</h1>")
	bo := h.as(t, "bo")
	page := bo.get(path)
	require.Contains(t, page.body, "Somebody &lt;b&gt;")
	require.Contains(t, page.body, "will count as approvals by <b>bo</b>")
	require.Equal(t, http.StatusForbidden, bo.post(path, url.Values{"csrf": {"guessed"}}).status)
	require.Empty(t, h.links(t), "looking at it links nothing, nor does another site")

	bo.get(path)
	require.Equal(t, "/console/slack", bo.post(path, url.Values{}).url)
	require.Equal(t, map[string]bool{"bo is U1": true}, h.links(t), "Slack has confirmed bo's address")
	require.Equal(t, http.StatusNotFound, h.as(t, "chen").get(path).status, "it is used up")
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/bo"), "\n"), `slack.linked {"link"`)
}

func TestUnverifiedSlackLinkNeedsOperator(t *testing.T) {
	t.Parallel()
	h := setup(t)
	olga, bo := h.as(t, "olga"), h.as(t, "bo")
	for who, g := range map[string]*browser{"bo": bo, "olga": olga} {
		path := h.offer(t, "U-"+who, "somebody.else@example.com")
		require.Contains(t, g.get(path).body, "An operator must confirm the link")
		g.post(path, url.Values{})
	}
	require.Equal(t, map[string]bool{"bo is U-bo": false, "olga is U-olga": false}, h.links(t))
	id := regexp.MustCompile(`lnk_[0-9a-f]{32}`)
	own, theirs := "", id.FindString(bo.get("/console/slack").body)
	for _, found := range id.FindAllString(olga.get("/console/slack").body, -1) {
		if found != theirs {
			own = found
		}
	}
	require.Equal(t, http.StatusForbidden, bo.post("/console/slack/confirm", url.Values{"link": {theirs}}).status)
	require.Equal(t, http.StatusNotFound, olga.post("/console/slack/confirm", url.Values{"link": {own}}).status, "not one's own")
	require.Equal(t, http.StatusOK, olga.post("/console/slack/confirm", url.Values{"link": {theirs}}).status)
	require.Equal(t, map[string]bool{"bo is U-bo": true, "olga is U-olga": false}, h.links(t))
}

func TestE2ERelinkingNeedsOperator(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo, chen, olga := h.as(t, "bo"), h.as(t, "chen"), h.as(t, "olga")
	bo.get("/console/slack")
	bo.post(h.offer(t, "U1", "bo@example.com"), url.Values{})
	require.Equal(t, http.StatusConflict, bo.post(h.offer(t, "U2", "bo@example.com"), url.Values{}).status, "bo has one")
	chen.get("/console/slack")
	require.Equal(t, http.StatusConflict, chen.post(h.offer(t, "U1", "chen@example.com"), url.Values{}).status, "it is bo's")
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/chen"), "\n"), "slack.link_refused")

	id := regexp.MustCompile(`lnk_[0-9a-f]{32}`).FindString(bo.get("/console/slack").body)
	require.Equal(t, http.StatusNotFound, chen.post("/console/slack/unlink", url.Values{"link": {id}}).status, "chen is neither bo nor an operator")
	require.Equal(t, http.StatusOK, bo.post("/console/slack/unlink", url.Values{"link": {id}}).status)
	require.Equal(t, map[string]bool{"bo is U1": false}, h.links(t))
	require.Equal(t, http.StatusConflict, bo.post(h.offer(t, "U2", "bo@example.com"), url.Values{}).status, "a stolen session cannot link another account")
	require.Contains(t, olga.get("/console/slack").body, "Allow another")
	require.Equal(t, http.StatusOK, olga.post("/console/slack/unlink", url.Values{"link": {id}}).status)
	require.Equal(t, http.StatusOK, bo.post(h.offer(t, "U2", "bo@example.com"), url.Values{}).status)
	require.Equal(t, map[string]bool{"bo is U2": true}, h.links(t))
}

func TestE2EConfiguredAccountCannotBeRelinked(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "{name: bo, email", "{name: bo, slack: U0BO, email", 1))
	for _, name := range []string{"bo", "chen"} {
		g := h.as(t, name)
		g.get("/console/slack")
		require.Equal(t, http.StatusConflict, g.post(h.offer(t, "U0BO", name+"@example.com"), url.Values{}).status, name)
	}
	require.Empty(t, h.links(t))
	_, err := h.store.LinkSlack(t.Context(), make([]byte, 32), "bo", "", approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"})
	require.ErrorIs(t, err, &approvals.Error{Code: approvals.CodeNotFound})
}
