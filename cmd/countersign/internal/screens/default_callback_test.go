package screens

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/test/settle"
)

// hookWorld gives the callers bot-office and bot-owned a default callback.
type hookWorld struct {
	*formWorld
	hook string
	// refuses makes the receiver fail its challenge.
	refuses atomic.Bool

	mu     sync.Mutex
	events map[string]client.CallbackEvent // the last one, by path and ticket
}

func newHookWorld(t *testing.T, refuses bool, settings string, pairs ...string) *hookWorld {
	t.Helper()
	h := &hookWorld{events: map[string]client.CallbackEvent{}}
	h.refuses.Store(refuses)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		e, err := client.ParseEvent(body)
		if err != nil || h.refuses.Load() {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.events[r.URL.Path+" "+e.Data.TicketID] = e
		_, _ = io.WriteString(w, e.Data.Challenge) //nolint:gosec // no browser reads it
	}))
	t.Cleanup(receiver.Close)
	h.hook = receiver.URL
	callbacks := fmt.Sprintf(`callbacks: {origins: [%q], secret: env:CALLBACK_SECRET, default: {url: %q%s}}, `, h.hook, h.hook+"/default", settings)
	h.formWorld = newFormWorld(t, append(pairs,
		"{name: bot-office, ", "{name: bot-office, "+callbacks, "{name: bot-owned, ", "{name: bot-owned, "+callbacks,
		"upstreams: [{name: billing, ", "egress: {callbacks: {allow_loopback: true, allow_http: true}}\nupstreams: [{name: billing, mcp: true, ")...)
	return h
}

func (h *hookWorld) awaitCallback(path, id string) (e client.CallbackEvent) {
	h.t.Helper()
	h.eventually(func(c *assert.CollectT) {
		h.mu.Lock()
		defer h.mu.Unlock()
		e = h.events[path+" "+id]
		assert.True(c, e.Data.Done)
	})
	return e
}

func (h *hookWorld) approveByID(id string) {
	h.post(keyOf("bo00"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "approve", "digest": h.ticket(id)["digest"]})
}

func TestE2EFormsTicketSendsAThinDefaultCallback(t *testing.T) {
	t.Parallel()
	h := newHookWorld(t, false, "", "  - {name: reads,",
		"  - {name: few, match: {methods: [GET], path: /few}, action: allow, budget: {calls: 1, per: 1h}}\n"+
			"  - {name: more, match: {methods: [GET], path: /few}, action: deny}\n"+
			"  - {name: light, match: {methods: [GET], path: /light}, action: allow, record: access}\n  - {name: reads,")
	h.id = h.askFor(sam, "ch_1", "12.50")
	_, page := h.openPage(operator)
	require.NotContains(t, page, "The result is sent to")
	h.approveByID(h.id)
	data := h.awaitCallback("/default", h.id).Data
	require.Equal(t, []string{"billing", "POST", "/refunds", "refund", "refund", "thin"},
		[]string{data.Upstream, data.Method, data.Path, data.Rule, data.Form, data.ResultOmitted})
	require.Nil(t, data.Result)

	named := h.call("POST", "/refunds", "callback", fields{"url": h.hook + "/named"})["id"].(string)
	require.NotNil(t, h.awaitCallback("/named", named).Data.Result)
	for i, path := range []string{"/few", "/other"} {
		read := h.call("GET", path, "body", nil, "justification", fmt.Sprint(i))
		require.Equal(t, "none", read["callback"].(map[string]any)["state"], "an allowed read of %s", path)
	}
	h.awaitCallback("/default", h.call("GET", "/few", "body", nil)["id"].(string)) // beyond the budget, it is denied

	before := h.ticketCount()
	status, body := h.request("bot-office", http.MethodGet, "/proxy/billing/light", nil, nil)
	require.Equal(t, before, h.ticketCount(), "%d %s", status, body)
}

func TestE2EAgentsRetryAfterADefaultCallbackSendsNothing(t *testing.T) {
	t.Parallel()
	h := newHookWorld(t, false, ", payload: auto")
	refund := func(ctx context.Context) (string, error) {
		transport := &mcp.StreamableClientTransport{
			Endpoint: h.w.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(keyOf("bot-owned"))}, DisableStandaloneSSE: true, MaxRetries: -1,
		}
		session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(context.WithoutCancel(ctx), transport, nil)
		if err != nil {
			return "", err
		}
		defer session.Close() //nolint:errcheck // the call has its own error
		arguments := fields{"method": "POST", "path": "/refunds", "body": fields{"charge": "ch_1", "amount": 500}, "justification": "charged twice"}
		result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "billing_request", Arguments: arguments})
		text, _ := json.Marshal(result)
		return string(text), err
	}
	waiting, stop := context.WithCancel(t.Context())
	var agent sync.WaitGroup
	agent.Go(func() { _, _ = refund(waiting) })
	h.awaitRows(`SELECT FROM tickets WHERE state = 'pending'`)
	stop()
	agent.Wait()
	h.awaitRow(`NOT EXISTS (SELECT FROM ticket_joins WHERE waiting_until > clock_timestamp())`)
	h.id = h.column(`SELECT id FROM tickets WHERE $1 = $1`)[0]
	_, page := h.openPage(operator)
	require.Contains(t, page, "The result is sent to")

	h.approveByID(h.id)
	require.NotNil(t, h.awaitCallback("/default", h.id).Data.Result)
	h.awaitRows(`SELECT FROM tickets WHERE callback_state = 'delivered'`)
	_, byOwner := h.request("eve", http.MethodGet, "/v1/tickets/"+h.id+"?fields=result", nil, nil)
	require.Contains(t, byOwner, `"result_omitted":null`)

	limited, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	text, err := refund(limited)
	require.NoError(t, err)
	require.Contains(t, text, h.id)
	require.Equal(t, 1, h.ticketCount())
	require.Equal(t, 1, strings.Count(h.bodies.String(), "ch_1"))
}

func TestE2EUnverifiedDefaultReceiverRefusesNoSubmitAndLosesNoCallback(t *testing.T) {
	t.Parallel()
	h := newHookWorld(t, true, "")
	h.awaitRows(`SELECT FROM callback_endpoints WHERE caller = 'bot-office' AND verify_tries > 0 AND probe_url LIKE '%/default'`)
	first := h.call("POST", "/refunds")["id"].(string)
	h.awaitRows(`SELECT FROM deliveries WHERE state = 'pending'`)
	settle.Wait(t, h.w.database)
	owner := h.superuser()
	_, err := owner.Exec(t.Context(), `SET session_replication_role = replica; UPDATE deliveries SET created_at = created_at - interval '11 minutes'`)
	require.NoError(t, err)
	h.id = first
	h.awaitPage(operator, "/console/operations", "callbacks verify")
	_, err = owner.Exec(t.Context(), `UPDATE deliveries SET created_at = created_at + interval '11 minutes'`)
	require.NoError(t, err)

	h.refuses.Store(false)
	second := h.call("POST", "/refunds", "justification", "another")["id"].(string)
	h.awaitCallback("/default", first)
	h.awaitCallback("/default", second)
}
