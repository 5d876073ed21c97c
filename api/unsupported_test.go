package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusalsNameTheirCause(t *testing.T) {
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

	for _, query := range []string{"watch=false", "watch=true&timeoutSeconds=5"} {
		require.Equal(t, "pending", p.send(t, "GET", "/proxy/cluster/api/v1/secrets?"+query, "").header.Get("Countersign-State"), query)
	}
}

func TestNullEntryOfAMapIsAbsent(t *testing.T) {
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
