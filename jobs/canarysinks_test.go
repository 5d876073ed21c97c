package jobs_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

const canaryConfiguration = `
slack: {bot_token: "env:BOT", signing_secrets: ["env:SIGNING"], team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: "#approvals"}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
callers:
  - {name: payroll-bot, key_sha256: KEY_HASH, owners: [dora], upstreams: [billing, proxied, failing],
     callbacks: {verification: waived, origins: ["RECEIVER"], secret: "env:CALLBACK"}}
people: [{name: ana, slack: U0ANA, key_sha256: PERSON}, {name: dora, slack: U0DORA}]
auditors: [ana]
upstreams:
  - name: billing
    base_url: "UPSTREAM"
    timeout: 5s
    response_headers: [content-type, etag, location, retry-after, x-request-id, link]
    credentials:
      - {header: X-Env, value: "env:TOKEN"}
      - {header: Authorization, prefix: "Bearer ", value: "file:FILE"}
      - {header: X-Printed, prefix: "v1 ", value: "exec:/bin/cat PRINTED"}
  - {name: proxied, base_url: "UPSTREAM", timeout: 5s, proxy: "PROXY", proxy_authorization: "env:PROXY_AUTHORIZATION"}
  - {name: failing, base_url: "UPSTREAM", credentials: {header: X-Printed, value: "exec:/bin/cat PRINTED /nowhere/at/all"}}
rules:
  - {name: all, match: {methods: [GET]}, action: allow}
  - {name: ask, match: {}, stages: [{name: ana, need: [{from: [ana], approvals: 1}]}]}
`

// hostile is an upstream that echoes the request in many encodings.
func hostile(rw http.ResponseWriter, r *http.Request) {
	told := strings.Join([]string{r.Header.Get("X-Env"), r.Header.Get("Authorization"), r.Header.Get("X-Printed")}, " and ")
	for _, name := range []string{"Etag", "Location", "X-Request-Id", "Link"} {
		rw.Header().Set(name, "https://evil.example.com/?"+told)
	}
	switch r.URL.Path {
	case "/redirect":
		rw.WriteHeader(http.StatusTemporaryRedirect)
	case "/error":
		rw.WriteHeader(http.StatusInternalServerError)
	case "/malformed", "/cut":
		conn, _, err := http.NewResponseController(rw).Hijack()
		if err != nil {
			return
		}
		defer conn.Close() //nolint:errcheck // a test's
		if r.URL.Path == "/cut" {
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n"+told)
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 "+told+"\r\n"+told+"\r\n\r\n")
		return
	}
	for _, name := range []string{"X-Env", "Authorization", "X-Printed"} {
		value := r.Header.Get(name)
		_, secret, found := strings.Cut(value, " ")
		if !found {
			secret = value
		}
		for spelling, needles := range spellings(secret) {
			if spelling == "backwards" || spelling == "URL twice" {
				continue // an upstream can always invent an encoding that scrubbing misses
			}
			_, _ = io.WriteString(rw, strings.Join(needles[:1], " ")+" ")
		}
		_, _ = io.WriteString(rw, value)           //nolint:gosec // that is what it is for
		_ = http.NewResponseController(rw).Flush() // and across pieces
	}
}

// canaryWorld is the whole service on a database of its own, with a secret in every place that
// can hold one.
type canaryWorld struct {
	*world
	birds   canaries
	key     string
	auditor string // her personal key
	book    *logbook
	api     string
	answers []byte // every response of the API
	space   jobstest.Workspace
}

func setupCanaries(t *testing.T) *canaryWorld {
	t.Helper()
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	personal, personalHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	bird := func(name string) string { return "cAn/" + name + `<+&"=` + strings.Repeat("7q", 6) }
	c := &canaryWorld{world: setup(t), key: key, auditor: personal, book: &logbook{}, space: jobstest.NewWorkspace(t)}
	c.birds = canaries{
		"credential of the environment": bird("env"), "credential of a file": bird("file"), "credential of a program": bird("exec"),
		"password of the proxy": "cAnproxy" + strings.Repeat("8w", 8), "callback secret": strings.TrimPrefix(jobstest.CallbackSecret, "whsec_"),
		"keyset": lastBytes(t, dbtest.Keyset, `"value":"`, `"`), "key for events": lastBytes(t, dbtest.EventKey+"\n", "+f340aa3f+", "\n"),
		"key for checkpoints": lastBytes(t, dbtest.CheckpointKey+"\n", "+1c11cc9b+", "\n"), "personal key": personal, "API key": key, "Slack's token": "xoxb-cAnary-" + strings.Repeat("9e", 8), "Slack's signing secret": "cAnsigning" + strings.Repeat("6t", 8),
	}
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("user:"+c.birds["password of the proxy"]))
	talkative := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if conn, _, err := http.NewResponseController(rw).Hijack(); err == nil {
			defer conn.Close() //nolint:errcheck // a test's
			_, _ = io.WriteString(conn, "HTTP/1.1 407 "+r.Header.Get("Proxy-Authorization")+"\r\nX: "+r.Header.Get("Proxy-Authorization")+"\r\n\r\n")
		}
	}))
	t.Cleanup(talkative.Close)
	c.Upstream.Answers(hostile)
	text := strings.NewReplacer(
		"KEY_HASH", hash, "PERSON", personalHash, "UPSTREAM", c.Upstream.URL(), "RECEIVER", c.Receiver.URL(), "PROXY_AUTHORIZATION", "PROXY_AUTHORIZATION", "PROXY", talkative.URL,
		"FILE", keep(t, c.birds["credential of a file"]), "PRINTED", keep(t, c.birds["credential of a program"]),
	).Replace(canaryConfiguration)
	config, err := policy.Parse("canary.yaml", []byte(text), func(name string) string {
		return map[string]string{
			"BOT": c.birds["Slack's token"], "SIGNING": c.birds["Slack's signing secret"], "CALLBACK": jobstest.CallbackSecret,
			"TOKEN": c.birds["credential of the environment"], "PROXY_AUTHORIZATION": basic,
		}[name]
	})
	require.NoError(t, err)
	c.Config.Store(config)
	c.serve(t)
	return c
}

// lastBytes are the 32 bytes at the end of a key that stands in base64 between two texts.
func lastBytes(t *testing.T, text, before, after string) string {
	t.Helper()
	_, rest, ok := strings.Cut(text, before)
	require.True(t, ok)
	encoded, _, _ := strings.Cut(rest, after)
	raw, err := base64.StdEncoding.DecodeString(encoded)
	require.NoError(t, err)
	return string(raw[len(raw)-32:])
}

// serve starts workers and the API, with one shared log.
func (c *canaryWorld) serve(t *testing.T) {
	t.Helper()
	store, err := db.New(db.Config{Pool: c.Pool, Outbox: c.Outbox, Box: dbtest.Box(t), Signer: dbtest.Signer(t), Logger: c.book.logger()})
	require.NoError(t, err)
	t.Cleanup(store.Close)
	c.Store = store
	var panicked atomic.Bool
	runner := c.started(c.WithSlack(c.space.Client()), func(config *jobs.Config) {
		config.Logger = c.book.logger()
		config.Fresh = func(_ context.Context, t approvals.Ticket) error {
			if t.Call.Path == "/panic" && panicked.CompareAndSwap(false, true) {
				panic(fmt.Sprintf("panic %+v %#v", *c.Config.Load(), *c.Config.Load()))
			}
			return nil
		}
	})
	server, err := api.New(api.Config{
		Store: store, Policy: c.Config.Load, Now: jobstest.WallClock, Version: "test", Logger: c.book.logger(),
		CheckCall:        func(string, string, []approvals.Header) error { return nil },
		CheckCallbackURL: func(raw string) (string, error) { return strings.TrimSuffix(raw, "/hook"), nil },
		Direct:           runner.Direct,
	})
	require.NoError(t, err)
	listener := httptest.NewServer(server.Handler())
	t.Cleanup(listener.Close)
	c.api = listener.URL
}

// asks makes a request as the caller, and records the response with its headers.
func (c *canaryWorld) asks(method, path, body string, headers ...string) (status int, answer string) {
	c.TB.Helper()
	req, err := http.NewRequestWithContext(c.TB.Context(), method, c.api+path, strings.NewReader(body))
	require.NoError(c.TB, err)
	req.Header.Set("Authorization", "Bearer "+c.key)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, Timeout: jobstest.Patience}
	resp, err := client.Do(req)
	require.NoError(c.TB, err)
	defer resp.Body.Close() //nolint:errcheck // read to its end
	got, _ := io.ReadAll(resp.Body)
	c.answers = fmt.Append(c.answers, resp.Header, string(got), "\n")
	return resp.StatusCode, string(got)
}

// submits submits a call with a callback, and waits until the callback is delivered.
func (c *canaryWorld) submits(upstream, method, path string) approvals.Ticket {
	c.TB.Helper()
	body, err := json.Marshal(map[string]any{
		"upstream": upstream, "method": method, "path": path, "justification": "for the test",
		"callback": map[string]any{"url": c.Receiver.URL() + "/hook"},
	})
	require.NoError(c.TB, err)
	status, answer := c.asks(http.MethodPost, "/v1/tickets", string(body), "Content-Type", "application/json", "Idempotency-Key", upstream+method+path)
	require.Equal(c.TB, http.StatusAccepted, status, answer)
	var made struct{ ID string }
	require.NoError(c.TB, json.Unmarshal([]byte(answer), &made))
	if method != http.MethodGet {
		c.Decide(made.ID, "ana", approvals.Approve)
	}
	x := c.Await(made.ID, "final and told", func(x approvals.Ticket) bool {
		return x.State.Final() && x.CallbackState == approvals.CallbackDelivered
	})
	for _, view := range []string{"", "/result", "/result?raw=true", "/events"} {
		c.asks(http.MethodGet, "/v1/tickets/"+x.ID+view, "")
	}
	return x
}

func TestE2ESecretsAppearInNoOutput(t *testing.T) {
	t.Parallel()
	c := setupCanaries(t)
	states := make(map[string]approvals.State)
	for _, path := range []string{"/echo", "/redirect", "/error", "/malformed", "/cut", "/panic"} {
		states[path] = c.submits("billing", http.MethodGet, path).State
	}
	states["asked"] = c.submits("billing", http.MethodDelete, "/echo").State
	states["proxied"] = c.submits("proxied", http.MethodGet, "/echo").State
	states["failing"] = c.submits("failing", http.MethodGet, "/echo").State
	require.Equal(t, map[string]approvals.State{
		"/echo": approvals.Succeeded, "/redirect": approvals.Failed, "/error": approvals.Failed, "/malformed": approvals.OutcomeUnknown,
		"/cut": approvals.Succeeded, "/panic": approvals.Succeeded, "asked": approvals.Succeeded, "proxied": approvals.Failed, "failing": approvals.Failed,
	}, states)
	for _, path := range []string{"/proxy/billing/echo", "/proxy/billing/redirect", "/proxy/billing/malformed", "/proxy/proxied/x", "/proxy/failing/x", "/v1/tickets"} {
		c.asks(http.MethodGet, path, "")
	}
	c.asks(http.MethodGet, "/v1/tickets", "", "Authorization", "Bearer "+c.key+"x")
	c.asks(http.MethodPost, "/v1/tickets", `{"upstream": "`+c.key, "Content-Type", "application/json", "Idempotency-Key", "k")
	settle.Wait(c.TB, c.URL)
	for _, form := range []string{"application/json", "text/csv", "application/x-ndjson"} {
		status, answer := c.asks(http.MethodGet, "/v1/audit/events", "", "Authorization", "Bearer "+c.auditor, "Accept", form)
		require.Equal(t, http.StatusOK, status, answer)
	}

	// The upstream did get them, so there was something to be found.
	shown := c.Upstream.Requests()[0].Header
	require.Equal(t, c.birds["credential of the environment"], shown.Get("X-Env"))
	require.Equal(t, "Bearer "+c.birds["credential of a file"], shown.Get("Authorization"))
	require.Equal(t, "v1 "+c.birds["credential of a program"], shown.Get("X-Printed"))
	require.Contains(t, string(c.answers), "[redacted]")
	require.NotZero(t, c.Number(`SELECT count(*) FROM river_job WHERE errors::text LIKE '%panic%'`), "a job panicked, and River wrote down why")

	for place, content := range c.sinks() {
		require.NotEmpty(t, content, place)
		require.Empty(t, c.birds.found(content), "in %s", place)
	}
}

// sinks returns all of the service's output.
func (c *canaryWorld) sinks() map[string][]byte {
	c.TB.Helper()
	out := map[string][]byte{"the log": []byte(c.book.text()), "answers of the API": c.answers}
	for table, content := range dump(c.TB, c.URL) {
		out["table "+table] = content
	}
	var bundle bytes.Buffer
	_, err := reports.Export(c.TB.Context(), c.Pool, dbtest.Box(c.TB), reports.Selection{}, audit.NewBundleWriter(&bundle, jobstest.WallClock()), nil)
	require.NoError(c.TB, err)
	out["an export of the log"] = bundle.Bytes()
	for _, r := range c.Receiver.Requests() {
		out["callbacks"] = fmt.Append(out["callbacks"], r.Header, r.Body)
	}
	slack, err := json.Marshal(c.space.Snapshot())
	require.NoError(c.TB, err)
	out["Slack"] = slack
	config := c.Config.Load()
	printed, err := json.Marshal(config)
	require.NoError(c.TB, err)
	out["the configuration, printed"] = fmt.Appendf(printed, "%v %+v %#v %+v", *config, *config, *config, config.Upstreams)
	book := &logbook{}
	book.logger().Info("crash", slog.Any("config", config), slog.Any("upstreams", config.Upstreams), slog.Any("secret", egress.NewSecret(c.key)))
	slog.New(slog.NewTextHandler(book, nil)).Info("crash", slog.Any("config", config), slog.Any("callers", config.Callers), slog.Duration("after", time.Second))
	out["a crash dump"] = []byte(book.text())
	return out
}
