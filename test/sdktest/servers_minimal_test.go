//go:build servers

package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
)

// minimalSections has no setting for safety. Only Stripe has a preset, which routing by host needs.
const minimalSections = `upstreams:
  - {name: cluster, base_url: %q, hold: 1s, ca: env:CLUSTER_CA, credentials: {header: Authorization, prefix: "Bearer ", value: env:CLUSTER_TOKEN}}
  - {name: stripe, preset: stripe, base_url: %[2]q, hold: 1s, hosts: [localhost]}
  - {name: openai, base_url: %[2]q, hold: 1s, mcp: true}
rules:
  - {name: read, match: {methods: [GET]}, action: allow}
  - {name: small, match: {when: 'path.contains("small")'}, action: allow, budget: {calls: 100, per: 1h}}
  - {name: ask, match: {}, stages: %s}
`

// Before version 3.3, these settings keep the connection of a client that has left.
const haproxyConfiguration = `
defaults
  mode http
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen gate
  bind %s
  server gate %s
`

func TestMinimalConfigurationServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	server, calls := startCounter(t, func(r *http.Request, _ int64) {
		if strings.Contains(r.URL.Path, "slow") {
			sleep.For(t.Context(), 3*time.Second)
		}
	})
	c.restart(t, fmt.Sprintf(siteConfiguration, c.server.Addr, c.slackURL, "cluster, stripe, openai")+fmt.Sprintf(minimalSections, c.upstream.URL, server, stages))

	t.Run("kubectl", func(t *testing.T) {
		for _, script := range []string{"kubectl create configmap a", "kubectl delete configmap a --wait=false", "kubectl create configmap a"} {
			require.Contains(t, c.fail(t, script), "424")
			c.decideTicket(t, c.nextCard(t).ticket, "approve", "fine")
			c.run(t, script)
		}
		require.Equal(t, "configmap/a", c.run(t, c.direct+"kubectl get configmap a --output name"))
	})

	balancer := freePort(t)
	launch(t, "haproxy", func() bool { return responds(t, "http://127.0.0.1:"+balancer+"/readyz", http.StatusOK) },
		"-f", writeFile(t, "haproxy.cfg", fmt.Appendf(nil, haproxyConfiguration, "127.0.0.1:"+balancer, c.server.Addr)))
	for route, port := range map[string]string{"Direct": c.port, "HAProxy": balancer} {
		c.port, c.url = port, "http://127.0.0.1:"+port
		for name, job := range map[string]func(t *testing.T, object string){
			"StripeApprovedLate": c.stripeApprovedLate, "StripeTimesOut": c.stripeTimesOut, "OpenAITimesOut": c.openAITimesOut,
			"GoTransport": c.transportWaits, "Agent": c.agentRepeats,
		} {
			t.Run(route+"/"+name, func(t *testing.T) {
				before := calls.Load()
				job(t, route+name)
				require.Equal(t, before+1, calls.Load())
			})
		}
	}
}

func (s *site) stripeApprovedLate(t *testing.T, object string) {
	t.Helper()
	refund := fmt.Sprintf(`console.log(await stripe.refunds.create({ charge: %q }).then((r) => r.id, (e) => "error"));`, object)
	require.Equal(t, []string{"error"}, s.startScript(t, "stripe", refund)())
	s.decideTicket(t, s.nextCard(t).ticket, "approve", "fine")
	require.Contains(t, s.startScript(t, "stripe", refund)()[0], "call-")
}

func (s *site) stripeTimesOut(t *testing.T, object string) {
	t.Helper()
	script := `console.log(await stripe.charges.capture("small-slow-%s", {}, { timeout: 1000, maxNetworkRetries: 4 }).then((r) => r.id, (e) => e.statusCode));`
	t.Log(s.startScript(t, "stripe", fmt.Sprintf(script, object))())
}

func (s *site) openAITimesOut(t *testing.T, object string) {
	t.Helper()
	script := `console.log(await openai.batches.cancel("small-slow-%s", { timeout: 1000, maxRetries: 2 }).then((r) => r.id, (e) => e.status));`
	require.Equal(t, []string{"424"}, s.startScript(t, "openai", fmt.Sprintf(script, object))())
}

func (s *site) transportWaits(t *testing.T, object string) {
	t.Helper()
	gate, err := client.New(client.Config{BaseURL: s.url, Key: client.Secret(s.key)})
	require.NoError(t, err)
	transport, err := gate.Transport(client.TransportConfig{Upstream: "openai"})
	require.NoError(t, err)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, "http://openai/files/"+object, nil)
	require.NoError(t, err)
	body := make(chan []byte, 1)
	go func() {
		defer close(body)
		response, err := transport.RoundTrip(request)
		if assert.NoError(t, err) {
			text, _ := io.ReadAll(response.Body)
			assert.NoError(t, response.Body.Close())
			body <- text
		}
	}()
	id := s.nextCard(t).ticket
	sleep.For(t.Context(), 2*time.Second) // longer than the hold
	s.decideTicket(t, id, "approve", "fine")
	require.Contains(t, string(<-body), "call-")
}

func (s *site) agentRepeats(t *testing.T, object string) {
	t.Helper()
	command := s.command(t, fmt.Sprintf("exec %s mcp --server %s", s.server.Binary, s.url))
	agent, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(t.Context(), &mcp.CommandTransport{Command: command}, nil)
	require.NoError(t, err)
	defer func() { _ = agent.Close() }()
	call := fmt.Sprintf(`{"method": "POST", "path": "/batches/%s", "justification": "it is due"}`, object)
	result, text := callText(t, agent, "openai_request", call)
	require.True(t, result.IsError, text)
	id := s.nextCard(t).ticket
	s.decideTicket(t, id, "approve", "fine")
	s.awaitState(t, id, "succeeded")
	result, text = callText(t, agent, "openai_request", call)
	require.True(t, result.IsError, text)
	require.Contains(t, text, "An identical call WAS made")
}
