package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

// consoleClient is a cookie jar and an HTTP client for the console of a service.
type consoleClient struct {
	t    *testing.T
	base string
	http *http.Client
}

func newConsoleClient(t *testing.T, base string) consoleClient {
	t.Helper()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	return consoleClient{t, base, &http.Client{Jar: proxiedJar{jar}}}
}

// proxiedJar sends Secure cookies over http, as a proxy that ends TLS would.
type proxiedJar struct{ http.CookieJar }

func (j proxiedJar) Cookies(u *url.URL) []*http.Cookie {
	return j.CookieJar.Cookies(&url.URL{Scheme: "https", Host: u.Host, Path: u.Path})
}

// open sends a GET, or a POST if there is a form, and follows redirects.
func (c consoleClient) open(path string, form url.Values) (int, string) {
	c.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, strings.NewReader(form.Encode()))
	require.NoError(c.t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := c.http.Do(req)
	require.NoError(c.t, err)
	defer resp.Body.Close() //nolint:errcheck // it was read
	body, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	return resp.StatusCode, string(body)
}

// fields returns the hidden fields of a page's forms.
func (c consoleClient) fields(path string) url.Values {
	c.t.Helper()
	_, page := c.open(path, nil)
	out := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		out.Set(m[1], m[2])
	}
	return out
}

func (c consoleClient) logIn(token string) (int, string) {
	c.t.Helper()
	return c.open("/console/login/slack", url.Values{"token": {token}})
}

// loginToken types /approvals login, and returns the token of the link in the reply, or "".
func (h *hot) loginToken(t *testing.T, user string) string {
	t.Helper()
	h.slack.SetCommandsURL(h.base + "/slack/commands")
	seen, err := h.slack.Slash(t.Context(), user, "C01BILLING", "/approvals", "login")
	require.NoError(t, err)
	require.NotNil(t, seen.Message)
	require.Equal(t, user, seen.Message.EphemeralTo)
	raw, err := json.Marshal(seen.Message)
	require.NoError(t, err)
	return strings.TrimPrefix(regexp.MustCompile(`token=[\w-]{43}`).FindString(string(raw)), "token=")
}

func (h *hot) loggedInFromSlack(t *testing.T, user string) consoleClient {
	t.Helper()
	c := newConsoleClient(t, h.base)
	status, page := c.logIn(h.loginToken(t, user))
	require.Equal(t, http.StatusOK, status, page)
	return c
}

func TestE2ESlackLogin(t *testing.T) { //nolint:tparallel // the subtests share one service and its accounts
	t.Parallel()
	team := workspace(t)
	for _, id := range []string{"U02FAY", "U02NEW", "U02ENR"} {
		team.PutUser(emulator.User{ID: id, Name: strings.ToLower(id)})
		team.UpdateChannel("C01BILLING", func(c *emulator.Channel) { c.Members = append(c.Members, id) })
	}
	team.PutUserGroup(emulator.UserGroup{ID: "S0CREW", Handle: "crew", Members: []string{"U02ENR"}})
	h := serveWithSlack(t, team, "groups:", "groups:\n  - {name: crew, slack_usergroup: S0CREW, enroll: true}",
		"callers:", "operators: [fay]\nauditors: [fay]\ncallers:")
	team.SetEventsURL(h.base + "/slack/events")
	conn, err := pgx.Connect(t.Context(), h.database)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	count := func(sql string, args ...any) (n int) {
		require.NoError(t, conn.QueryRow(t.Context(), sql, args...).Scan(&n))
		return n
	}
	id := h.refund(t, nil)
	ticket := "/console/t/" + id

	t.Run("LinkWorksOnceAndLeadsToTheTicket", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := newConsoleClient(t, h.base)
		_, page := c.open(ticket, nil)
		require.Contains(t, page, "/approvals login")
		token := h.loginToken(t, "U02BO")
		require.Zero(t, count(`SELECT count(*) FROM slack_link_offers o WHERE strpos(o::text, $1) > 0`, token))
		for range 2 {
			_, page = newConsoleClient(t, h.base).open("/console/login/slack?token="+token, nil)
			require.Contains(t, page, "Log in as bo?")
		}
		_, page = c.logIn(token)
		require.Contains(t, page, ticket+"/decide")
		status, _ := newConsoleClient(t, h.base).logIn(token)
		require.Equal(t, http.StatusNotFound, status)
		require.Equal(t, 3, count(`SELECT count(*) FROM service_events WHERE type IN ('login.link_issued', 'session.opened', 'login.refused')`))
	})

	t.Run("ReplacedAndExpiredLinksFail", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		replaced, expired := h.loginToken(t, "U02BO"), h.loginToken(t, "U02BO")
		status, _ := newConsoleClient(t, h.base).logIn(replaced)
		require.Equal(t, http.StatusNotFound, status)
		require.Equal(t, 1, count(`UPDATE slack_link_offers SET expires_at = expires_at - interval '5 minutes' RETURNING 1`))
		status, _ = newConsoleClient(t, h.base).logIn(expired)
		require.Equal(t, http.StatusNotFound, status)
	})

	t.Run("OperatorGetsNoRole", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02FAY")
		status, _ := c.open(ticket, nil)
		require.Equal(t, http.StatusNotFound, status)
		for _, path := range []string{"/console/audit", "/console/operations", "/console/river/"} {
			_, page := c.open(path, nil)
			require.Contains(t, page, "A login from Slack does not allow this", path)
		}
		for _, path := range []string{"passkeys/confirm", "passkeys/revoke", "slack/link/x", "slack/unlink", "slack/confirm", "operations/calls"} {
			_, page := c.open("/console/"+path, c.fields("/console/"))
			require.Contains(t, page, "A login from Slack does not allow this", path)
		}
	})

	t.Run("RequesterCannotChangeOrReadTheResult", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02ANA")
		status, page := c.open(ticket, nil)
		require.Equal(t, http.StatusOK, status)
		require.NotContains(t, page, ticket+"/change")
		require.Contains(t, page, ticket+"/cancel")
		_, page = c.open("/console/tickets", nil)
		require.Contains(t, page, "as CSV</a>. <b>The file lacks other people's tickets")
		for path, form := range map[string]url.Values{"/change": c.fields(ticket), "/result": nil} {
			_, page = c.open(ticket+path, form)
			require.Contains(t, page, "A login from Slack does not allow this", path)
		}
	})

	t.Run("ApproverApproves", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02BO")
		form := c.fields(ticket)
		form.Set("verdict", "approve")
		status, page := c.open(ticket+"/decide", form)
		require.Equal(t, http.StatusOK, status, page)
		arrival(t, h.calls, "the call")
	})

	t.Run("SessionEndsWhenTheAccountIsDeactivated", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02CHEN")
		unused := h.loginToken(t, "U02CHEN")
		require.True(t, h.slack.UpdateUser("U02CHEN", func(u *emulator.User) { u.Deleted = true }))
		require.Eventually(t, func() bool {
			_, page := c.open("/console/", nil)
			return strings.Contains(page, "<h1>Log in</h1>")
		}, startLimit, 20*time.Millisecond)
		status, _ := c.logIn(unused)
		require.Equal(t, http.StatusForbidden, status)
	})

	t.Run("UnknownAccountGetsNoLink", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		require.Empty(t, h.loginToken(t, "U02NEW"))
	})

	t.Run("EnrolledPersonIsLoggedInWhileInTheGroup", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02ENR")
		_, page := c.open("/console/you", nil)
		require.Contains(t, page, "u02enr (Slack)")
		require.True(t, team.UpdateUserGroup("S0CREW", func(g *emulator.UserGroup) { g.Members = []string{"U02BO"} }))
		require.Eventually(t, func() bool {
			_, page := c.open("/console/", nil)
			return strings.Contains(page, "<h1>Log in</h1>")
		}, startLimit, 20*time.Millisecond)
	})

	t.Run("SessionOnlyReadsWhileSlackIsDown", func(t *testing.T) { //nolint:paralleltest // the subtests share state
		c := h.loggedInFromSlack(t, "U02BO")
		form := c.fields("/console/you")
		form.Set("session", "none")
		team.SetOutage(true)
		require.True(t, team.UpdateUser("U02BO", func(u *emulator.User) { u.Title = "outdates the cached account" }))
		require.Eventually(t, func() bool {
			status, _ := c.open("/console/you/end", form)
			return status == http.StatusServiceUnavailable
		}, startLimit, 20*time.Millisecond)
		_, page := c.open("/console/you", nil)
		require.Contains(t, page, "<h1>bo</h1>")
	})
}
