package console_test

import (
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/policy"
)

// role is a visitor who tries every route.
type role struct {
	guest *browser
	roles policy.Roles
	// stranger is not involved in any ticket.
	stranger, loggedOut bool
}

func TestE2EEveryPageForEveryRole(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.tryAll(t, map[string]role{
		"logged out": {guest: h.visitor(t), loggedOut: true}, "ana": {guest: h.as(t, "ana")}, "bo": {guest: h.as(t, "bo")}, "sam": {guest: h.as(t, "sam"), stranger: true},
		"vera": {guest: h.as(t, "vera"), roles: policy.Roles{Auditor: true}}, "olga": {guest: h.as(t, "olga"), roles: policy.Roles{Operator: true}},
	})
}

// tryAll requests every route as every visitor. The expected result follows from the route's audience, and from the
// visitor's relation to the ticket.
func (h *fixture) tryAll(t *testing.T, visitors map[string]role) {
	t.Helper()
	cells := 0
	for _, r := range console.Routes() {
		if strings.HasSuffix(r.Pattern, "/live") || strings.HasSuffix(r.Pattern, "logout") || strings.HasSuffix(r.Pattern, "/end") {
			continue // in tests of their own
		}
		for name, who := range visitors {
			id := h.submit(t, "/refunds", "").ID
			path := strings.NewReplacer("{id}", id, "{token}", "none", "{hash}", "none", "{$}", "").Replace(r.Pattern)
			var got response
			if r.Method == http.MethodGet {
				got = who.guest.get(path)
			} else {
				who.guest.get("/console/") // for the CSRF token
				got = who.guest.post(path, url.Values{"text": {"words"}, "stage": {"1"}})
			}
			what := r.Method + " " + r.Pattern + " by " + name
			cells++
			switch {
			case r.Who == "public":
				require.NotEqual(t, http.StatusUnauthorized, got.status, what)
			case who.loggedOut && r.Method == http.MethodGet:
				require.Contains(t, got.body, "<h1>Log in</h1>", what)
			case who.loggedOut:
				require.Equal(t, http.StatusUnauthorized, got.status, what)
			case (r.Who == "auditor" && !who.roles.Oversee()) || (r.Who == "operator" && !who.roles.Operator):
				require.Equal(t, http.StatusForbidden, got.status, what)
				require.Contains(t, got.body, "You do not have access to this page", what)
			case strings.HasPrefix(r.Pattern, "/console/t/{id}") && who.stranger && !who.roles.Oversee():
				require.Equal(t, http.StatusNotFound, got.status, what)
				require.Contains(t, got.body, "Ticket not found", what)
			case strings.HasSuffix(r.Pattern, "/resolve") && !who.roles.Operator: // the handler checks the role, to audit the refusal
				require.Equal(t, http.StatusForbidden, got.status, what)
				require.Equal(t, 1, h.ticket(t, id).Refusals, what)
			default:
				require.NotContains(t, got.body, "You do not have access to this page", what)
				require.NotContains(t, got.body, "Ticket not found", what)
				require.NotEqual(t, http.StatusInternalServerError, got.status, what)
			}
			requireHardened(t, got, what)
		}
	}
	t.Logf("%d cells", cells)
}

var inline = regexp.MustCompile(`(?i)<style|<script(?:>| [^>]*>[^<])|\sstyle=|\son[a-z]+=|javascript:`)

func requireHardened(t *testing.T, got response, what string) {
	t.Helper()
	require.Contains(t, got.header.Get("Content-Security-Policy"), "default-src 'none'; style-src 'self'; script-src 'self'", what)
	require.Contains(t, got.header.Get("Content-Security-Policy"), "frame-ancestors 'none'", what)
	require.Equal(t, "DENY", got.header.Get("X-Frame-Options"), what)
	require.Equal(t, "no-store", got.header.Get("Cache-Control"), what)
	require.Equal(t, "same-origin", got.header.Get("Referrer-Policy"), what)
	require.Empty(t, inline.FindString(got.body), "%s: nothing inline", what)
	require.Less(t, len(got.body), 100_000, "%s: weight", what)
}

func TestForgedFormIsRefused(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo, chen := h.as(t, "bo"), h.as(t, "chen")
	form := with(bo.form(id), "verdict", "deny", "comment", "forged")
	path := "/console/t/" + id + "/decide"
	tokenless, foreign := with(clone(form), "csrf", ""), with(clone(form), "csrf", chen.form(id).Get("csrf"))
	for what, got := range map[string]response{
		"no token":          bo.send(http.MethodPost, path, tokenless, nil),
		"another's token":   bo.send(http.MethodPost, path, foreign, nil),
		"from another site": bo.send(http.MethodPost, path, form, http.Header{"Sec-Fetch-Site": {"cross-site"}}),
		"another origin":    bo.send(http.MethodPost, path, form, http.Header{"Origin": {"https://evil.example"}}),
	} {
		require.Equal(t, http.StatusForbidden, got.status, what)
		require.Contains(t, got.body, "This request did not come from your console page", what)
	}
	require.Empty(t, h.ticket(t, id).Decisions)
	forged := 0
	for _, e := range h.serviceEvents(t, "person/bo") {
		if strings.HasPrefix(e, "request.forged") {
			forged++
		}
	}
	require.Equal(t, 4, forged, "each is audited")
}

// slowForm is a body that signals when it is read, and blocks until it is released.
type slowForm struct {
	asked chan<- struct{}
	come  <-chan struct{}
	form  io.Reader
}

func (f *slowForm) Read(b []byte) (int, error) {
	select {
	case f.asked <- struct{}{}:
	default: // for the second time
	}
	<-f.come
	return f.form.Read(b)
}

// Anyone can send forms slowly over many connections, and each stays in memory until it is refused.
func TestAnonymousFormsAreBounded(t *testing.T) {
	t.Parallel()
	h := setup(t)
	send := func(body io.Reader) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, h.url+"/console/t/tkt_1/ask", body)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		h.pages.ServeHTTP(w, r)
		return w
	}
	asked, come := make(chan struct{}, console.MaxAnonymousForms), make(chan struct{})
	var slow sync.WaitGroup
	for range console.MaxAnonymousForms {
		slow.Go(func() { send(&slowForm{asked: asked, come: come, form: strings.NewReader("text=kept")}) })
	}
	for range console.MaxAnonymousForms {
		<-asked
	}
	one, at := make(chan struct{}, 1), make(chan struct{})
	close(at)
	got := send(&slowForm{asked: one, come: at, form: strings.NewReader("text=kept")})
	require.Equal(t, http.StatusUnauthorized, got.Code)
	require.Empty(t, one, "it is refused unread")
	close(come)
	slow.Wait()
	got = send(strings.NewReader("text=kept"))
	require.Equal(t, http.StatusUnauthorized, got.Code)
	require.Contains(t, got.Body.String(), "kept", "whose session is over gets back what they typed")
}

func TestE2EOpenFormWorksAfterNewLogin(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo := h.as(t, "bo")
	for what, change := range map[string]string{"another tab": "seen_at = seen_at", "the next day": "expires_at = now() - interval '1 second'"} {
		id := h.submit(t, "/refunds", "").ID
		page := bo.form(id)
		_, err := h.pool.Exec(t.Context(), "UPDATE console_sessions SET "+change)
		require.NoError(t, err, what)
		bo.post("/console/login", url.Values{"person": {"bo"}})
		bo.post("/console/t/"+id+"/decide", with(page, "verdict", "approve"))
		require.Len(t, h.ticket(t, id).Decisions, 1, what)
	}

	id := h.submit(t, "/refunds", "").ID
	page := bo.form(id)
	bo.post("/console/login", url.Values{"person": {"chen"}})
	require.Equal(t, http.StatusForbidden, bo.post("/console/t/"+id+"/decide", with(page, "verdict", "approve")).status, "a page of bo's does not speak for chen")
	require.Empty(t, h.ticket(t, id).Decisions)
	require.NotContains(t, strings.Join(h.serviceEvents(t, "person/bo"), "\n"), "request.forged")
}

func TestFormAddressRedirectsToItsPage(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo := h.as(t, "bo")
	for address, page := range map[string]string{
		"/console/t/" + id + "/decide": "/console/t/" + id, "/console/you/end": "/console/you", "/console/logout": "/console/", "/console/passkeys/add": "/console/passkeys",
	} {
		require.Equal(t, page, bo.get(address).url, address)
	}
	require.Equal(t, http.StatusNotFound, bo.get("/console/t/"+id+"/nothing").status)
}

func clone(v url.Values) url.Values {
	out := url.Values{}
	for name, values := range v {
		out[name] = append([]string{}, values...)
	}
	return out
}

func TestRemovedPersonIsLoggedOut(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo := h.as(t, "bo")
	form := with(bo.form(id), "verdict", "approve")
	h.reload(t, strings.NewReplacer("  - {name: bo, email: bo@example.com}\n", "", "[ana, bo, chen]", "[ana, chen, olga]").Replace(configuration))
	got := bo.post("/console/t/"+id+"/decide", form)
	require.Equal(t, http.StatusUnauthorized, got.status)
	require.Contains(t, bo.get("/console/").body, "<h1>Log in</h1>")
	require.Empty(t, h.ticket(t, id).Decisions)
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/bo"), "\n"), "the person is no longer in the configuration")
	h.reload(t, configuration)
	require.Contains(t, bo.get("/console/").body, "<h1>Log in</h1>", "being named again does not bring the session back")
}

func TestLoggingOutEverywhereEndsEverySession(t *testing.T) {
	t.Parallel()
	h := setup(t)
	one, two, other := h.as(t, "bo"), h.as(t, "bo"), h.as(t, "chen")
	page := one.get("/console/you")
	require.Equal(t, 2, strings.Count(page.body, `name="session" value="ses_`), "both are listed")
	theirs := regexp.MustCompile(`ses_[0-9a-f]{32}`).FindString(other.get("/console/you").body)
	one.post("/console/you/end", url.Values{"session": {theirs}})
	require.Contains(t, other.get("/console/").body, "Inbox", "no one can end another person's session")
	one.post("/console/you/end", url.Values{"session": {"all"}})
	for _, g := range []*browser{one, two} {
		require.Contains(t, g.get("/console/").body, "<h1>Log in</h1>")
	}
	require.Contains(t, other.get("/console/").body, "Inbox")
}

func TestSessionExpires(t *testing.T) {
	t.Parallel()
	h := setup(t)
	for _, change := range []string{"expires_at = now() - interval '1 second'", "seen_at = now() - interval '3 hours'"} {
		bo := h.as(t, "bo")
		_, err := h.pool.Exec(t.Context(), "UPDATE console_sessions SET "+change)
		require.NoError(t, err, change)
		require.Contains(t, bo.get("/console/").body, "<h1>Log in</h1>", change)
	}
}

func TestDatabaseStoresNoSessionToken(t *testing.T) {
	t.Parallel()
	h := setup(t)
	bo := h.as(t, "bo")
	u, err := url.Parse(h.url)
	require.NoError(t, err)
	token := bo.http.Jar.Cookies(u)[0].Value
	var dump string
	require.NoError(t, h.pool.QueryRow(t.Context(), `SELECT string_agg(s::text, '') || (SELECT string_agg(e::text, '') FROM service_events e) FROM console_sessions s`).Scan(&dump))
	require.NotContains(t, dump, token)
}

func TestDemoLoginIsOffOutsideDemo(t *testing.T) {
	t.Parallel()
	h := setup(t, func(_ *fixture, c *console.Config) { c.Choice = false })
	g := h.visitor(t)
	require.NotContains(t, g.get("/console/login").body, `name="person"`)
	require.Equal(t, http.StatusNotFound, g.post("/console/login", url.Values{"person": {"bo"}}).status)
}

func TestLoginRedirectsOnlyWithinConsole(t *testing.T) {
	t.Parallel()
	h := setup(t)
	for _, to := range []string{"https://evil.example/console/", "//evil.example/console/", "/\\evil.example", "/v1/tickets", "javascript:alert(1)", "/console/logout", "/console/\r\nX: y"} {
		got := h.visitor(t).post("/console/login", url.Values{"person": {"bo"}, "to": {to}})
		require.Equal(t, "/console/", got.url, to)
	}
	id := h.submit(t, "/refunds", "").ID
	require.Equal(t, "/console/t/"+id, h.visitor(t).post("/console/login", url.Values{"person": {"bo"}, "to": {"/console/t/" + id}}).url)
}

// An attacker who can write to the database can change their own sessions, or insert new ones.
func TestSessionIsBoundToItsPerson(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	sam := h.as(t, "sam")
	require.NotContains(t, sam.get("/console/").body, "<h1>Log in</h1>")
	_, err := h.pool.Exec(t.Context(), `UPDATE console_sessions SET person = 'bo'`)
	require.NoError(t, err)
	require.Contains(t, sam.get("/console/t/"+id).body, "<h1>Log in</h1>")

	eve, token := h.visitor(t), "made-up"
	hash := sha256.Sum256([]byte(token))
	_, err = h.pool.Exec(t.Context(), `INSERT INTO console_sessions (id, token_hash, person, how, expires_at)
		VALUES ('ses_' || repeat('0', 32), $1, 'bo', 'dev', now() + interval '1 hour')`, hash[:])
	require.NoError(t, err)
	got := eve.send(http.MethodGet, "/console/t/"+id, nil, http.Header{"Cookie": {"countersign-session=" + token}})
	require.Contains(t, got.body, "<h1>Log in</h1>")
}
