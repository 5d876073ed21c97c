package api_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

const withCredentials = "credentials: {header: X-Api-Key, value: env:API_TOKEN},"

// compressed returns a text in a content encoding.
func compressed(encoding, text string) string {
	var b bytes.Buffer
	w := map[string]io.WriteCloser{"gzip": gzip.NewWriter(&b), "deflate": zlib.NewWriter(&b), "br": brotli.NewWriter(&b)}[encoding]
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

// respondsWith returns a handler that sends a 200 with a body and pairs of headers, in their own letter case.
func respondsWith(body string, pairs ...string) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(pairs); i += 2 {
			rw.Header()[pairs[i]] = append(rw.Header()[pairs[i]], pairs[i+1])
		}
		_, _ = io.WriteString(rw, body)
	}
}

// ending waits for the end of the latest ticket for a path. It returns its state, unless the call may have taken
// effect. It then returns "unmet" after a false condition, and otherwise "in doubt".
func (w *holdWorld) ending(t *testing.T, path string) string {
	t.Helper()
	ids := w.tickets(t, path)
	require.NotEmpty(t, ids, path)
	var x approvals.Ticket
	dbtest.Eventually(t, "the ticket has ended", func() bool {
		var err error
		x, err = w.a.store.Ticket(t.Context(), tickets.Ref{ID: ids[len(ids)-1]})
		return err == nil && !x.FinishedAt.IsZero()
	})
	if x.MayHaveTakenEffect() && x.Problem != nil && strings.Contains(x.Problem.Detail, "does not meet success_when") {
		return "unmet"
	}
	if x.MayHaveTakenEffect() {
		return "in doubt"
	}
	return string(x.State)
}

func TestE2EConditionReadsEveryHeader(t *testing.T) {
	t.Parallel()
	for condition, without := range map[string]string{`!= "failed"`: "succeeded", `== "ok"`: "unmet"} {
		w := setupHold(t, "hold: 1m,", `response_headers: [etag], success_when: 'response.headers["x-status"] `+condition+"',")
		for i, c := range []struct {
			pairs []string
			want  string
		}{
			{nil, without},
			{[]string{"X-Status", "ok"}, "succeeded"},
			{[]string{"X-Status", "failed"}, "unmet"},
			{[]string{"x-STATUS", "failed"}, "unmet"},
			{[]string{"X-Status", "ok", "x-status", "ok"}, "succeeded"},
			{[]string{"X-Status", "failed", "X-Status", "failed"}, "unmet"},
			{[]string{"X-Status", "ok", "X-Status", "failed"}, "in doubt"},
			{[]string{"A-Long", strings.Repeat("a", 40<<10), "X-Status", "failed"}, "unmet"},
		} {
			path := fmt.Sprint("/allowed/", i)
			w.handle(path, respondsWith("done", c.pairs...))
			got := w.a.send(t, "POST", "/proxy/api"+path, "amount=5")
			require.Equal(t, c.want, w.ending(t, path), "%s, case %d", condition, i)
			require.NotContains(t, got.header, "X-Status")
			stored, err := w.a.store.ReadResult(t.Context(), tickets.Ref{ID: requireTheirs(t, got)}, approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll"})
			require.NoError(t, err)
			require.NotContains(t, fmt.Sprint(stored.Headers), "{X-Status")
		}
	}
}

func TestE2EConditionReadsTheDecodedBody(t *testing.T) {
	t.Parallel()
	const good, bad = `{"id":"re_1"}`, `{"error":"declined"}`
	whole := compressed("gzip", good)
	for _, credentials := range []string{"", withCredentials} {
		w := setupHold(t, "hold: 1m,", "hold: 1m, success_when: '!has(response.body.error)', "+credentials)
		for i, c := range []struct{ encoding, body, want string }{
			{"gzip", whole, "succeeded"},
			{"gzip", compressed("gzip", bad), "unmet"},
			{"deflate", compressed("deflate", good), "succeeded"},
			{"br, GZIP", compressed("gzip", compressed("br", good)), "succeeded"},
			{"gzip", good, "succeeded"},
			{"gzip", whole[:len(whole)-4], "in doubt"},
			{"gzip", compressed("gzip", good+strings.Repeat(" ", 2<<10)), "in doubt"},
			{"xz", good, "in doubt"},
		} {
			path := fmt.Sprint("/allowed/", i)
			w.handle(path, respondsWith(c.body, "Content-Encoding", c.encoding))
			res := w.a.stream(t, "POST", "/proxy/api"+path, "amount=5")
			relayed, _ := io.ReadAll(res.Body) // the proxy breaks off a body that it cannot decode
			require.NoError(t, res.Body.Close())
			require.Equal(t, c.want, w.ending(t, path), "%s case %d", credentials, i)
			if credentials == "" {
				require.Equal(t, []string{c.encoding, c.body}, []string{res.Header.Get("Content-Encoding"), string(relayed)})
			}
		}

		w.handle("/held", respondsWith(whole, "Content-Encoding", "gzip"))
		response := postAsync(t, w.a, "/proxy/api/held")
		w.b.approve(t, w.awaitHeld(t, "/held", 1), "bo")
		receive(t, response)
		require.Equal(t, "succeeded", w.ending(t, "/held"))
	}
}

func TestE2EPresetReadsTheDecodedBody(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "preset: generic, max_response", "preset: github, key_from: [bearer], max_response", "/allowed/{rest...}", "/graphql")
	for body, want := range map[string]string{`{"data":{"a":1}}`: "succeeded", `{"errors":[{}]}`: "in doubt"} {
		w.handle("/graphql", respondsWith(compressed("gzip", body), "Content-Encoding", "gzip"))
		w.a.send(t, "POST", "/proxy/api/graphql", fmt.Sprintf(`{"query":"mutation { a%d }"}`, len(body)), "Content-Type", "application/json")
		require.Equal(t, want, w.ending(t, "/graphql"))
	}
}

func TestE2EConditionReadsTheResponseOfATool(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "/allowed/{rest...}", "/append_file",
		"hold: 0s", `success_when: 'response.headers["x-status"] != "failed" && response.body.structuredContent.content != "bad"'`)
	server := fileServer()
	for i, c := range []struct{ status, encoding, content, want string }{
		{"failed", "", "a", "unmet"},
		{"ok", "", "b", "succeeded"},
		{"ok", "gzip", "c", "succeeded"},
		{"ok", "gzip", "bad", "unmet"},
	} {
		w.handle("/files", func(rw http.ResponseWriter, r *http.Request) {
			plain := httptest.NewRecorder()
			server(plain, r)
			maps.Copy(rw.Header(), plain.Header())
			rw.Header().Set("X-Status", c.status)
			body := plain.Body.String()
			if c.encoding != "" {
				rw.Header().Set("Content-Encoding", c.encoding)
				body = compressed(c.encoding, body)
			}
			rw.WriteHeader(plain.Code)
			_, _ = io.WriteString(rw, body)
		})
		rpc(t, w.a, "/mcp/files", "tools/call", `{"name":"append_file","arguments":{"content":"`+c.content+`"}}`, new(toolResult))
		require.Equal(t, c.want, w.ending(t, "/append_file"), "case %d", i)
	}
}
