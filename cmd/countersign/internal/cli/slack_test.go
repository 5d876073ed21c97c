package cli

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
)

// serveWithSlack starts a service against an emulator. edits are old and new strings for the
// configuration, in pairs.
func serveWithSlack(t *testing.T, workspace *emulator.Server, edits ...string) *hot {
	t.Helper()
	h := &hot{slack: workspace, database: dbtest.Database(t)}
	h.policy.slack = workspace.BaseURL()
	h.policy.upstream, h.calls = recorder(t, http.StatusOK)
	h.policy.origin, h.callbacks = recorder(t, http.StatusNoContent)
	h.path = write(t, "countersign.yaml", strings.NewReplacer(edits...).Replace(h.policy.yaml()))
	h.served = serve(t, h.database, h.path)
	workspace.SetInteractionsURL(h.base + "/slack/interactions")
	return h
}

func orgWideWorkspace(t *testing.T) *emulator.Server {
	t.Helper()
	s := emulator.New(emulator.Config{
		BotToken: "xoxb-test", SigningSecret: "signing-secret-of-the-test", Workspace: emulator.Demo(), EnterpriseID: "E0GRID", OrgInstall: true,
	})
	_, err := s.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// approveOne submits a call, approves its card in #billing-approvals and waits for the upstream.
func (h *hot) approveOne(t *testing.T, before func(card emulator.Message)) {
	t.Helper()
	card := h.asked(t, h.refund(t, nil), 1)
	if before != nil {
		before(card)
	}
	h.approve(t, "U02BO", card)
	require.Eventually(t, func() bool { return len(h.calls) == 1 }, commandLimit, 10*time.Millisecond, "the call is sent")
}

func TestE2ESlackOrgWideInstallPostsByNameAndAcceptsAClick(t *testing.T) {
	t.Parallel()
	serveWithSlack(t, orgWideWorkspace(t)).approveOne(t, nil)
}

func TestE2ESlackUnknownChannelNameUsesTheFallback(t *testing.T) {
	t.Parallel()
	serveWithSlack(t, orgWideWorkspace(t), `channel: "#billing-approvals"`, "channel: \"#nowhere\"\n  fallback_channel: \"#billing-approvals\"").approveOne(t, nil)
}

func TestSlackDoctorAcceptsAnOrgWideInstall(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.emu = orgWideWorkspace(t)
	c.replace(t, `public_url: "%URL%"`, "public_url: "+c.url)
	c.url = c.emu.BaseURL()
	findings, _ := c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelOK, "organisation E0GRID")
	requireFound(t, findings, doctor.LevelOK, "#billing-approvals", "the app is in it")
	require.Zero(t, levels(findings)[doctor.LevelFail], "%+v", findings)
}

// tunnelProxy is a CONNECT proxy to one server. It remembers the local address of each tunnel.
type tunnelProxy struct {
	target  string
	tunnels sync.Map
}

func (p *tunnelProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "xoxb-test" {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	out, err := new(net.Dialer).DialContext(r.Context(), "tcp", p.target)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer out.Close() //nolint:errcheck // the tunnel is over
	p.tunnels.Store(out.LocalAddr().String(), true)
	in, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	_, _ = io.WriteString(in, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(in, out)
		_ = in.Close()
	}()
	_, _ = io.Copy(out, in)
}

func TestE2ESlackProxyCarriesAPICallsResponsesAndSockets(t *testing.T) {
	t.Parallel()
	workspace := emulator.New(emulator.Config{BotToken: "xoxb-test", AppToken: "xapp-test", Workspace: emulator.Demo(), SocketMode: true})
	tunnel := &tunnelProxy{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, proxied := tunnel.tunnels.Load(r.RemoteAddr); !proxied {
			t.Errorf("%s did not go through the proxy", r.URL.Path)
		}
		workspace.ServeHTTP(w, r)
	}))
	tunnel.target = server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(workspace.Close)
	workspace.SetBaseURL(server.URL)
	proxy := httptest.NewServer(tunnel)
	t.Cleanup(proxy.Close)

	h := serveWithSlack(t, workspace, "signing_secrets: [env:SLACK_SIGNING_SECRET]", strings.Join([]string{
		"mode: socket", "app_token: file:" + write(t, "app-token", "xapp-test"), "proxy: " + proxy.URL, "proxy_authorization: env:SLACK_BOT_TOKEN",
	}, "\n  "))
	require.Eventually(t, func() bool { return workspace.Sockets() == 2 }, commandLimit, 10*time.Millisecond, "the sockets connect")
	h.approveOne(t, func(card emulator.Message) {
		h.approve(t, "U02ANA", card)
		require.NotEmpty(t, workspace.Ephemerals("U02ANA"), "the refusal came through the response URL")
	})
}

func TestE2ESlackWorkspaceWithoutTheAppBlocksNoOther(t *testing.T) {
	t.Parallel()
	workspace := orgWideWorkspace(t)
	h := serveWithSlack(t, workspace, "[T0EMULATOR]", "[T0NOAPP, T0EMULATOR]", "approvals: 1}]", "approvals: 1}], notify: {channel: C0ELSEWHERE}",
		"  channel: ", "  fallback_channel: ")
	workspace.AddFault(emulator.Fault{Method: "conversations.info", Kind: emulator.ErrorReply, Error: "team_access_not_granted"})
	h.approveOne(t, nil)
	report := command(t, servingEnv(h.database), "doctor", "--config", h.path, "--only", "slack").stdout.String()
	require.Contains(t, report, "the workspace T0NOAPP of slack.team_ids lacks the app")
	require.NotContains(t, report, "the workspace T0EMULATOR of")
}
