package console_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/internal/egress"
	"countersign/policy"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

const configuration = `
callers:
  - {name: payroll, key_sha256: 60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752, owners: [ana], upstreams: [billing],
     callbacks: {verification: waived, origins: ["https://payroll.example.com"], secret: env:CALLBACK_SECRET}}
logins:
  - {issuer: "http://127.0.0.1:1", audience: countersign, client_id: console, client_secret: env:CLIENT_SECRET, email: true}
operators: [olga]
auditors: [vera]
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, email: bo@example.com}
  - {name: chen, email: chen@example.com}
  - {name: olga, email: olga@example.com}
  - {name: sam, email: sam@example.com}
  - {name: vera, email: vera@example.com}
groups:
  - {name: security, members: [ana, bo, chen]}
upstreams:
  - {name: billing, base_url: "https://billing.internal/v1"}
rules:
  - name: coded
    match: {upstream: billing, methods: [POST], path: /transfers}
    confirm: code
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - name: hidden
    match: {upstream: billing, methods: [POST], path: /secrets}
    redact: [body.card.number, query.token]
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - name: signed
    match: {upstream: billing, methods: [POST], path: /payouts}
    assurance: passkey
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - name: change
    match: {upstream: billing}
    stages: [{name: two, need: [{from: [security], approvals: 2}], notify: {channel: "#c"}}]
`

// realTime is the tests' clock. It must be real, because the database expires sessions by its own clock.
func realTime() time.Time { return time.Now() } //nolint:forbidigo // see above

// checkCall validates a call as the service does.
func checkCall(path, rawQuery string, _ []approvals.Header) error {
	return errors.Join(egress.CheckPath(path), egress.CheckQuery(rawQuery))
}

// clientSecret is the console's secret at the test provider.
const clientSecret = "shared-with-the-provider"

var fingerprintKey = []byte("0123456789abcdef")

// fixture is a console with its own database.
type fixture struct {
	url   string
	pool  *pgxpool.Pool
	store *db.Store
	pages *console.Console
	// callback is given to each submitted call. Nil: none.
	callback *approvals.Callback

	mu     sync.Mutex
	config *policy.Config
}

func (h *fixture) policy() *policy.Config {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.config
}

// reload replaces the configuration.
func (h *fixture) reload(t *testing.T, text string) {
	t.Helper()
	c, err := policy.Parse("test.yaml", []byte(text), func(name string) string {
		if name == "CALLBACK_SECRET" {
			return "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
		}
		return clientSecret
	})
	require.NoError(t, err, "load the configuration")
	h.mu.Lock()
	defer h.mu.Unlock()
	h.config = c
}

func setup(t *testing.T, change ...func(*fixture, *console.Config)) *fixture {
	t.Helper()
	h := &fixture{pool: dbtest.Pool(t)}
	h.store = dbtest.Store(t, h.pool, &dbtest.Outbox{})
	h.reload(t, configuration)
	server := httptest.NewUnstartedServer(nil)
	h.url = strings.Replace("http://"+server.Listener.Addr().String(), "127.0.0.1", "localhost", 1) // passkeys need a domain name
	c := console.Config{
		Store: h.store, Policy: h.policy, Now: realTime, CheckCall: checkCall, PublicURL: h.url, FingerprintKey: fingerprintKey, Choice: true,
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	for _, f := range change {
		f(h, &c)
	}
	pages, err := console.New(c)
	require.NoError(t, err, "make a console")
	h.pages = pages
	server.Config.Handler = pages
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(pages.Drain)
	return h
}

// submit submits a call as payroll and returns its ticket.
func (h *fixture) submit(t *testing.T, path, body string) approvals.Ticket {
	t.Helper()
	return h.submitFor(t, "", path, body)
}

// submitFor is submit on behalf of a person.
func (h *fixture) submitFor(t *testing.T, person, path, body string) approvals.Ticket {
	t.Helper()
	id, err := uuid.NewV7()
	require.NoError(t, err, "make an id")
	caller, known := h.policy().Caller("payroll")
	require.True(t, known, "the caller is known")
	path, query, _ := strings.Cut(path, "?")
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: path, Query: query, Body: []byte(body)}
	if body != "" {
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/json"}}
	}
	res, err := h.store.Submit(t.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: approvals.TicketID(id), Caller: "payroll", OnBehalfOf: person, Justification: "case 991", Call: call, Callback: h.callback},
		Plan:       h.policy().Plan(caller, person, call, realTime()), Directory: h.policy().Directory().At(realTime()),
		Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id.String(), Fingerprint: sha256.Sum256([]byte(path))},
	})
	require.NoError(t, err, "submit %s", path)
	return res.Ticket
}

func (h *fixture) ticket(t *testing.T, id string) approvals.Ticket {
	t.Helper()
	out, err := h.store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err, "read ticket %s", id)
	return out
}

// serviceEvents lists the service events of a stream, as type and data.
func (h *fixture) serviceEvents(t *testing.T, stream string) (out []string) {
	t.Helper()
	rows, err := h.pool.Query(t.Context(), `SELECT type || ' ' || data::text FROM service_events WHERE stream = $1 ORDER BY id`, stream)
	require.NoError(t, err, "read the events of %s", stream)
	defer rows.Close()
	for rows.Next() {
		var s string
		require.NoError(t, rows.Scan(&s), "read an event")
		out = append(out, s)
	}
	require.NoError(t, rows.Err(), "read events")
	return out
}

// browser is an HTTP client with cookies and a CSRF token.
type browser struct {
	t    *testing.T
	h    *fixture
	http *http.Client
	csrf string
}

// response is a page's response, after redirects.
type response struct {
	status int
	header http.Header
	body   string
	url    string
}

// visitor returns a client that is not logged in.
func (h *fixture) visitor(t *testing.T) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err, "make a cookie jar")
	return &browser{t: t, h: h, http: &http.Client{Jar: jar, Timeout: 30 * time.Second}}
}

// as returns a client that is logged in as a person.
func (h *fixture) as(t *testing.T, name string) *browser {
	t.Helper()
	g := h.visitor(t)
	got := g.post("/console/login", url.Values{"person": {name}})
	require.Equal(t, http.StatusOK, got.status, "log in as %s", name)
	require.Contains(t, got.body, "Inbox")
	return g
}

func (g *browser) get(path string) response {
	g.t.Helper()
	return g.send(http.MethodGet, path, nil, nil)
}

// post sends a form with the token of the page seen last.
func (g *browser) post(path string, form url.Values) response {
	g.t.Helper()
	if !form.Has("csrf") && g.csrf != "" {
		form.Set("csrf", g.csrf)
	}
	return g.send(http.MethodPost, path, form, nil)
}

var tokenOf = regexp.MustCompile(`name="csrf" value="([^"]+)"`)

func (g *browser) send(method, path string, form url.Values, header http.Header) response {
	g.t.Helper()
	if !strings.HasPrefix(path, "http") {
		path = g.h.url + path
	}
	req, err := http.NewRequestWithContext(g.t.Context(), method, path, strings.NewReader(form.Encode()))
	require.NoError(g.t, err, "make a request")
	if form != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for name, values := range header {
		req.Header[name] = values
	}
	resp, err := g.http.Do(req)
	require.NoError(g.t, err, "%s %s", method, path)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(g.t, err, "read %s %s", method, path)
	if m := tokenOf.FindSubmatch(body); m != nil {
		g.csrf = string(m[1])
	}
	return response{status: resp.StatusCode, header: resp.Header, body: string(body), url: resp.Request.URL.RequestURI()}
}

var fieldOf = regexp.MustCompile(`<input type="hidden" name="([a-z]+)" value="([^"]*)">`)

// form returns the hidden fields of a ticket's decision form.
func (g *browser) form(id string) url.Values {
	g.t.Helper()
	page := g.get("/console/t/" + id)
	id, _, _ = strings.Cut(id, "?")
	require.Equal(g.t, http.StatusOK, page.status, "open ticket %s", id)
	out := url.Values{}
	_, rest, found := strings.Cut(page.body, `action="/console/t/`+id+`/decide"`)
	require.True(g.t, found, "the page has a form to decide with")
	rest, _, _ = strings.Cut(rest, "</form>")
	for _, m := range fieldOf.FindAllStringSubmatch(rest, -1) {
		out.Set(m[1], m[2])
	}
	return out
}

func with(form url.Values, pairs ...string) url.Values {
	for i := 0; i+1 < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return form
}

func fromJSON(t *testing.T, raw []byte, out any) {
	t.Helper()
	require.NoError(t, json.Unmarshal(raw, out), "decode %s", raw)
}

// advance changes a ticket directly, as a worker or another interface would.
func (h *fixture) advance(t *testing.T, id string, verb tickets.Decide) {
	t.Helper()
	_, err := h.store.Advance(t.Context(), tickets.Ref{ID: id}, verb)
	require.NoError(t, err, "advance ticket %s", id)
}

func (h *fixture) vote(t *testing.T, id, person string, verdict approvals.Verdict) {
	t.Helper()
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: person, Verdict: verdict, Stage: x.Stage, Digest: x.Digest, Comment: "as agreed"}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: person, Via: "api"}, d, h.policy().Directory(), now)
	})
}
