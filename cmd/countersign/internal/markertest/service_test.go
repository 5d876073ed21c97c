package markertest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/service"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/jobs/notify"
	"countersign/policy"
	"countersign/slack/emulator"
	"countersign/test/auditcheck"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

// basePath holds a key, as that of a webhook does.
const basePath = "/hooks/" + hidden + "-path"

// The people are ana, who owns the caller, bo, who approves, and chen, who is an operator and an auditor.
const configuration = `
server: {listen: "$LISTEN", public_url: "http://$LISTEN", drain: 1s}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
smtp: {address: "$SMTP", from: gate@example.com}
slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "$SLACK/api/"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: "#billing-approvals"
people:
  - {name: ana, slack: U02ANA, email: ana@example.com, key_sha256: env:ana}
  - {name: bo, slack: U02BO, email: bo@example.com, key_sha256: env:bo}
  - {name: chen, slack: U02CHEN, email: chen@example.com, key_sha256: env:chen}
operators: [chen]
auditors: [chen]
callers: [{name: bot, key_sha256: env:bot, owners: [ana], upstreams: [api, gitlab, stripe, kubernetes, keyed]}]
upstreams:
  - {name: api, base_url: "$UPSTREAM` + basePath + `", request_headers: [content-type, content-encoding, x-pin]}
  - {name: keyed, base_url: "$UPSTREAM", credentials: {header: Authorization, value: env:HIDDEN}, auth: {query: {name: key, value: env:HIDDEN}}}
  - {name: gitlab, base_url: "$UPSTREAM", preset: gitlab}
  - {name: stripe, base_url: "$UPSTREAM", preset: stripe}
  - {name: kubernetes, base_url: "$UPSTREAM", preset: kubernetes}
`

// gate is a running service with everything around it. All that it sends goes through the search.
type gate struct {
	search
	url, config string
	env, keys   map[string]string
	store       *db.Store
	pool        *pgxpool.Pool
	slack       *emulator.Server
	batchMailed atomic.Bool
	readRules   atomic.Bool
}

func startGate(t *testing.T, scenarios []*scenario) *gate {
	t.Helper()
	g := &gate{search: search{works: map[string]bool{}, leaks: map[leak]string{}}, keys: map[string]string{}, env: map[string]string{
		"DATABASE_URL": dbtest.Fresh(t), "KEYSET": dbtest.Keyset, "EVENT_KEY": dbtest.EventKey, "CHECKPOINT_KEY": dbtest.CheckpointKey,
		"SLACK_BOT_TOKEN": "xoxb-emulator", "SLACK_SIGNING_SECRET": "emulator-signing-secret", "HIDDEN": hidden + "-credential",
	}}
	for name, newKey := range map[string]func() (string, string, error){
		"bot": policy.NewKey, "ana": policy.NewPersonKey, "bo": policy.NewPersonKey, "chen": policy.NewPersonKey,
	} {
		key, hash, err := newKey()
		require.NoError(t, err)
		g.keys[name], g.env[name] = key, hash
	}
	listener := listen(t)
	g.url, g.pool = "http://"+listener.Addr().String(), dbtest.PoolOf(t, g.env["DATABASE_URL"])
	text := strings.NewReplacer("$LISTEN", listener.Addr().String(), "$SMTP", g.startMail(t), "$SLACK", g.startSlack(t),
		"$UPSTREAM", g.startUpstream(t, scenarios)).Replace(configuration)
	var rules, runs []string
	for _, s := range scenarios {
		rules = append(rules, s.rules...)
		if s.run != "" {
			runs = append(runs, s.run)
		}
	}
	text += "rules:\n  - " + strings.Join(rules, "\n  - ") + "\n"
	if len(runs) > 0 {
		text += "runs:\n  - " + strings.Join(runs, "\n  - ") + "\n"
	}
	g.config = filepath.Join(t.TempDir(), "countersign.yaml")
	require.NoError(t, os.WriteFile(g.config, []byte(text), 0o600))
	g.serve(t, listener)
	return g
}

func (g *gate) getenv(name string) string { return g.env[name] }

// serve runs the service as the command serve does, but without Slack's rate limits.
func (g *gate) serve(t *testing.T, listener net.Listener) {
	t.Helper()
	source := service.ConfigSource{Path: g.config, Getenv: g.getenv}
	config, err := source.Load()
	require.NoError(t, err)
	keys, err := service.LoadAuditKeys(t.Context(), config, "")
	require.NoError(t, err)
	auditcheck.Log{DatabaseURL: g.env["DATABASE_URL"], Key: keys.LogKey.Text, Box: dbtest.Box(t)}.AtEnd(t)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	t.Cleanup(stop)
	s, err := service.New(ctx, service.Config{
		Policy: config, Loaded: config, Source: source, DatabaseURL: g.env["DATABASE_URL"], Box: dbtest.Box(t), AuditKeys: keys,
		Listener: listener, Getenv: g.getenv, Workers: true, SlackHTTP: service.SlackHTTPClient(config.Slack),
		Now:        time.Now, //nolint:forbidigo // the service runs in real time
		Log:        slog.New(slog.NewJSONHandler(logReader{g}, &slog.HandlerOptions{Level: slog.LevelDebug})),
		TuneSender: func(c *notify.SenderConfig) { c.Limits.Off, c.Poll = true, 50*time.Millisecond },
	})
	require.NoError(t, err)
	g.store = s.Store
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() { stop(); <-done }) //nolint:errcheck // the test has made its checks
}

type logReader struct{ *gate }

func (r logReader) Write(line []byte) (int, error) {
	r.read(inLogs, "a line", string(line))
	return len(line), nil
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

// startSlack searches every request to Slack, and so also the revisions of a message that are replaced later.
func (g *gate) startSlack(t *testing.T) (url string) {
	t.Helper()
	g.slack = emulator.New(emulator.Config{
		Workspace: emulator.Demo(), InteractionsURL: g.url + "/slack/interactions", CommandsURL: g.url + "/slack/commands",
	})
	t.Cleanup(g.slack.Close)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		output := inDialogs
		if strings.HasSuffix(r.URL.Path, "chat.postMessage") || strings.HasSuffix(r.URL.Path, "chat.update") {
			output = inMessages
		}
		g.read(output, r.URL.Path, r.URL.RawQuery+string(body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		g.slack.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	g.slack.SetBaseURL(server.URL)
	return server.URL
}

// startUpstream serves the objects of previews. Any other response repeats its call.
func (g *gate) startUpstream(t *testing.T, scenarios []*scenario) (url string) {
	t.Helper()
	objects := map[string]string{}
	for _, s := range scenarios {
		objects[s.path] = s.previewed()
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		g.read(atUpstream, "", r.URL.RawQuery+string(body))
		response := fmt.Sprintf(`{"echo": %q}`, r.URL.RawQuery+string(body)+r.Header.Get("X-Pin"))
		if r.Method == http.MethodGet && r.URL.RawQuery == "" {
			response = objects[strings.TrimPrefix(r.URL.Path, basePath)]
		}
		w.Header().Set("Content-Type", asJSON)
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func (g *gate) startMail(t *testing.T) (address string) {
	t.Helper()
	l := listen(t)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return mailReader{g}, nil }))
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

type mailReader struct{ *gate }

func (mailReader) Reset()                               {}
func (mailReader) Logout() error                        { return nil }
func (mailReader) Mail(string, *smtp.MailOptions) error { return nil }
func (mailReader) Rcpt(string, *smtp.RcptOptions) error { return nil }

func (r mailReader) Data(data io.Reader) error {
	m, err := mail.ReadMessage(data)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		return err
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	r.read(inMails, "a mail", subject+"\n"+string(body))
	if strings.Contains(subject, "calls from bot") {
		r.batchMailed.Store(true)
	}
	return err
}

func (g *gate) client(t *testing.T, key string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{BaseURL: g.url, Key: client.Secret(key)})
	require.NoError(t, err)
	return c
}
