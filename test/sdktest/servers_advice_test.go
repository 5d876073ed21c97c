//go:build servers

package sdktest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// These tests get an error with a real program, and then do what the error says.

// finishInRun runs a script that fails with so many waiting cards, and then has it approved as one run.
func (s *site) finishInRun(t *testing.T, setUp, script string, waiting int) (firstError string) {
	t.Helper()
	firstError = s.fail(t, script)
	require.Len(t, s.newPending(t), waiting)
	var cards []card
	for range waiting {
		cards = append(cards, s.nextCard(t))
	}
	s.costs(t, 1, setUp+"countersign run deploy --justification 'as advised' -- "+script)
	for _, c := range cards {
		var closed struct {
			State string
			Error struct{ Detail string }
		}
		s.asApprover(t, http.MethodGet, "/v1/tickets/"+c.ticket, nil, &closed)
		require.Equal(t, "cancelled", closed.State)
		require.Contains(t, closed.Error.Detail, "the approved run deploy")
	}
	return firstError
}

func TestAdviceToUseARunAtHelmServer(t *testing.T) { //nolint:paralleltest // one cluster at a time
	c := startCluster(t)
	setUp := c.serveRun(t, install{recipe: "kubernetes", server: c.upstream.URL, hold: "1s"}, "secrets, write") + runsExample(t, "kubectl and Helm", "sh")
	c.chart(t)
	c.run(t, c.direct+"helm install shop ./chart --set version=v1")
	require.Contains(t, c.finishInRun(t, setUp, "helm upgrade shop ./chart --set version=v2", 1), "countersign run deploy --")
	require.Equal(t, "v2", c.version(t, "shop"))
}

func TestRunAfterWaitingCardsAtS3Server(t *testing.T) { //nolint:paralleltest // one server at a time
	s, server := newSite(t), startSeaweedFS(t)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " AWS_SECRET_ACCESS_KEY=" + upstreamSecret + " aws --endpoint-url " + server
	s.run(t, direct+" s3 mb s3://docs; mkdir site; for n in 1 2 3; do echo page $n >site/$n.html; done")
	setUp := s.serveRun(t, install{recipe: "aws", server: server, hold: "1s"}, "write")
	s.finishInRun(t, setUp, `sh -c 'AWS_ACCESS_KEY_ID=$COUNTERSIGN_KEY aws s3 sync site s3://docs/site'`, 3)
	s.run(t, direct+" s3 sync s3://docs/site copy; diff -r site copy")
}

func TestInterruptedCommandsAtVaultServer(t *testing.T) { //nolint:paralleltest // real servers are heavy
	s, address := newSite(t), "127.0.0.1:"+freePort(t)
	launch(t, "vault", func() bool { return responds(t, "http://"+address+"/v1/sys/health", http.StatusOK) },
		"server", "-dev", "-dev-listen-address="+address, "-dev-root-token-id="+upstreamSecret, "-dev-no-store-token")
	var inFlight atomic.Pointer[func()] // runs once, when Vault has responded to a call on the secret
	relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	relay.ModifyResponse = func(r *http.Response) error {
		if strings.HasPrefix(r.Request.URL.Path, "/v1/secret/") {
			if do := inFlight.Swap(nil); do != nil {
				(*do)()
			}
		}
		return nil
	}
	server := httptest.NewServer(relay)
	t.Cleanup(server.Close)
	s.server.Env = append(s.server.Env, "VAULT_TOKEN="+upstreamSecret)
	s.serve(t, install{recipe: "Vault", server: server.URL, rules: []string{
		`{name: kv, match: {path: "/v1/secret/{path...}"}, sensitive: true, stages: ` + stages + "}",
	}})
	s.setUp(t, "Vault")
	direct := "VAULT_ADDR=http://" + address + " VAULT_TOKEN=" + upstreamSecret + " vault "
	interrupt := func(script string) (id string) {
		cmd := s.command(t, "exec "+script)
		require.NoError(t, cmd.Start())
		inFlight.Store(new(func() {
			_ = cmd.Process.Kill()
			time.Sleep(2 * time.Second) //nolint:forbidigo // the gate gives no signal when it sees the client leave
		}))
		id = s.nextCard(t).ticket
		s.decideTicket(t, id, "approve", "fine")
		require.Error(t, cmd.Wait())
		s.awaitState(t, id, "succeeded")
		return id
	}

	const get, put = "vault kv get -field=p secret/db", "vault kv put secret/db p=ours"
	s.run(t, direct+"kv put secret/db p=old")
	interrupt(get)
	s.run(t, direct+"kv put secret/db p=rotated")
	_, value := s.costs(t, 1, get)
	require.Equal(t, "rotated", value)

	id := interrupt(put)
	s.run(t, direct+"kv put secret/db p=theirs")
	s.fail(t, put)
	advice := regexp.MustCompile(`first GET (\S+` + id + `/result)`).FindStringSubmatch(s.fail(t, put))
	require.NotNil(t, advice)
	s.run(t, `curl -sS --fail --cacert "$SSL_CERT_FILE" -H "Authorization: Bearer $COUNTERSIGN_KEY" `+advice[1])
	s.costs(t, 1, put)
	require.Equal(t, "ours", s.run(t, direct+"kv get -field=p secret/db"))
}

func TestOwnUUIDsAreTwoRefundsAtACountingServer(t *testing.T) { //nolint:paralleltest // one site at a time
	s := newSite(t)
	s.server.Env = append(s.server.Env, "STRIPE_SECRET_KEY="+upstreamSecret)
	for _, late := range lateApprovals {
		server, calls := startCounter(t, func(*http.Request, int64) {})
		s.serve(t, install{recipe: "stripe", server: server, hold: "1s", late: late})
		keys := s.startScript(t, "stripe", "console.log(crypto.randomUUID(), crypto.randomUUID())")()
		refund := func(key string) []string {
			return s.startScript(t, "stripe", fmt.Sprintf(`console.log(await stripe.refunds.create({ charge: %q, amount: 500 }, { idempotencyKey: %q })
				.then((r) => r.id, (e) => e.code));`, late, key))()
		}
		for _, key := range keys {
			require.Equal(t, []string{"countersign_no_result"}, refund(key))
			id := s.nextCard(t).ticket
			s.decideTicket(t, id, "approve", "fine")
			if late == "send" {
				s.awaitState(t, id, "succeeded")
			}
		}
		require.Equal(t, []string{"call-1", "call-2"}, append(refund(keys[0]), refund(keys[1])...))
		require.EqualValues(t, 2, calls.Load())
	}
}

func TestAdviceToCallAgainAtAnMCPServer(t *testing.T) { //nolint:paralleltest // one site at a time
	type arguments struct {
		Value string `json:"value"`
	}
	var flag atomic.Value
	tools := mcp.NewServer(&mcp.Implementation{Name: "flags", Version: "1"}, nil)
	mcp.AddTool(tools, &mcp.Tool{Name: "set_flag"}, func(_ context.Context, _ *mcp.CallToolRequest, a arguments) (*mcp.CallToolResult, any, error) {
		flag.Store(a.Value)
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "set"}}}, nil, nil
	})
	server := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, nil))
	t.Cleanup(server.Close)
	s := &site{gate: newGate(t)}
	s.serveWith(t, strings.Replace(fmt.Sprintf(filesSections, server.URL, "send", stages), "hold: 1s", "hold: 1m", 1))
	agent, err := s.bridged(t, s.key, "2025-06-18")
	require.NoError(t, err)
	set := func(value string, approveAfter time.Duration) {
		failed := make(chan bool, 1)
		go func() {
			result, err := agent.CallTool(t.Context(), &mcp.CallToolParams{Name: "set_flag", Arguments: arguments{value}})
			failed <- err != nil || result.IsError
		}()
		dbtest.Eventually(t, "a ticket is pending", func() bool { return len(s.newPending(t)) == 1 })
		time.Sleep(approveAfter) //nolint:forbidigo // the approver's time is the input
		s.decideTicket(t, s.newPending(t)[0].ID, "approve", "fine")
		require.False(t, <-failed)
		require.Equal(t, value, flag.Load())
	}

	set("on", 5*time.Second)
	set("off", 0)
	result, text := callText(t, agent, "set_flag", `{"value": "on"}`)
	require.True(t, result.IsError)
	require.Contains(t, text, "To make the call again on purpose, send the same request once more")
	set("on", 0)
}
