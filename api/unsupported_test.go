package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestE2ERefusalsNameTheirCause(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "2/h", "100/h")
	const pod = "/proxy/cluster/api/v1/namespaces/prod/pods/web"
	for _, c := range []struct {
		method, path, body, says string
		headers                  []string
	}{
		{"POST", "/proxy/git/acme/shop.git/info/lfs/objects/batch", "{}", "Git LFS is not supported", nil},
		{"POST", "/proxy/git/acme/shop.git/info/lfs/locks/verify", "{}", "Git LFS is not supported", nil},
		{"GET", pod + "/exec?command=sh", "", "kubectl exec and kubectl cp are not supported", []string{"Connection", "Upgrade", "Upgrade", "websocket"}},
		{"POST", pod + "/portforward", "", "kubectl port-forward is not supported", nil}, // nginx removes Upgrade
		{"POST", pod + "/attach", "", "kubectl attach is not supported", nil},
		{"GET", "/proxy/api/realtime", "", "WebSocket", []string{"Connection", "Upgrade", "Upgrade", "websocket"}},
		{"GET", "/proxy/cluster/api/v1/secrets?watch=true&timeoutSeconds=300", "", "sensitive: true", nil},
		{"GET", "/proxy/cluster/api/v1/secrets?fieldSelector=metadata.name%3Ddb&resourceVersion=200", "", "kubectl wait", nil},
		{"GET", pod + "/log?follow=true", "", "kubectl logs --follow", nil},
		{"PUT", "/proxy/aws/bucket/key", strings.Repeat("x", 1025), "max_body); have the client upload in smaller parts", nil},
		{"PUT", "/proxy/api/x", strings.Repeat("x", 1<<20+1), "server.max_body", nil},
	} {
		r := p.send(t, c.method, c.path, c.body, c.headers...)
		require.Contains(t, []int{http.StatusUnprocessableEntity, http.StatusRequestEntityTooLarge}, r.status, c.path)
		require.Contains(t, string(r.raw), c.says)
	}
	r := p.keyed(t, p.key, "/v1/tickets", `{"upstream":"cluster","method":"POST","path":"/api/v1/namespaces/prod/pods/web/exec"}`)
	requireProblem(t, r, http.StatusUnprocessableEntity, "call_invalid")
	r = p.send(t, "GET", "/proxy/git/user", "", "Authorization", "", "User-Agent", "GitHub CLI 2.102.0")
	require.Contains(t, string(r.raw), "GH_ENTERPRISE_TOKEN")
	require.Zero(t, p.tickets(t))

	for _, query := range []string{"watch=false", "watch=true&timeoutSeconds=5", "fieldSelector=metadata.name%3Ddb&resourceVersion=0"} {
		require.Equal(t, "pending", p.send(t, "GET", "/proxy/cluster/api/v1/secrets?"+query, "").header.Get("Countersign-State"), query)
	}
}

func TestE2ENullEntryOfAMapIsAbsent(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const body = `{"upstream":"billing","method":"DELETE","path":"/x","query":{"a":null,"b":1},"headers":{"Accept":null},"metadata":{"c":null},"body":{"d":null}}`
	submit := func(body string) reply { // openapi.yaml describes this leniency only in words
		return (&frontWorld{bundle: b}).send(t, "POST", "/v1/tickets", body, "Content-Type", "application/json", "Idempotency-Key", freshKey())
	}
	ticket := b.stored(t, submit(body).id(t))
	require.Equal(t, "b=1", ticket.Call.Query)
	require.Len(t, ticket.Call.Headers, 1, "only Content-Type")
	require.Empty(t, ticket.Metadata)
	require.JSONEq(t, `{"d":null}`, string(ticket.Call.Body))
	requireProblem(t, submit(body+"{}"), http.StatusBadRequest, "malformed_json")
}

func TestE2EErrorsOfHeldCallsNameTheirLimit(t *testing.T) {
	t.Parallel()
	p := setupLimited(t, "submit: 2/h, read: 2/h", "waiting: 1", "preset: github", "preset: github, hold: 1m")
	waiting := string(p.send(t, "PATCH", "/proxy/cluster/api/v1/configmaps/shop?fieldManager=helm", "", "User-Agent", "Helm/4.0.0").raw)
	for _, text := range []string{"still waiting for approval from bo", "does not resume it", "helm uninstall"} {
		require.Contains(t, waiting, text)
	}

	responses := make(chan string, 2)
	for _, path := range []string{"/proxy/git/first", "/proxy/git/second"} {
		go func() { responses <- string(p.send(t, "POST", path, "").raw) }()
	}
	require.Contains(t, <-responses, "limits.waiting")
	p.server.Drain()
	require.NotContains(t, <-responses, "limits.waiting")
}

func TestE2EToolOfAnMCPServerWithNullAndALargeImage(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	w.handle("/files", func(rw http.ResponseWriter, r *http.Request) {
		var m struct {
			ID     json.RawMessage
			Method string
		}
		_ = json.NewDecoder(r.Body).Decode(&m)
		rw.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(rw, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, map[string]string{
			"server/discover": `{"supportedVersions":["2026-07-28"]}`,
			"tools/list":      `{"tools":[{"name":"read","inputSchema":{"type":"object","properties":{"head":{"type":"integer"}}}}]}`,
			"tools/call":      `{"content":[{"type":"image","mimeType":"image/png","data":"` + strings.Repeat("A", 1<<20) + `"}]}`,
		}[m.Method])
	})
	var asked, result toolResult
	rpc(t, w.a, "/mcp/files", "tools/call", `{"name":"read","arguments":{"head":null}}`, &asked)
	require.JSONEq(t, `{}`, string(w.a.stored(t, asked.ticket()).Call.Body))
	w.a.approve(t, asked.ticket(), "bo")
	w.a.until(t, asked.ticket(), approvals.Succeeded)
	rpc(t, w.a, "/mcp/files", "tools/call", `{"name":"wait_for_ticket","arguments":{"offset":null,"ticket":"`+asked.ticket()+`"}}`, &result)
	require.Contains(t, fmt.Sprint(result.Content), "max_response")
	require.NotContains(t, fmt.Sprint(result.Content), "AAAA")
}
