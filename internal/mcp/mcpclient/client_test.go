package mcpclient_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
	"countersign/internal/mcp/mcpclient"
	"countersign/internal/mcp/toolcall"
)

const secret = "UPSTREAMSECRET0123456789"

// world is a server of the official SDK. onCall, if set, handles tools/call and GET in its place.
type world struct {
	sdk    *mcp.Server
	server *mcpclient.Server
	up     egress.Upstream
	calls  atomic.Int32
	forget atomic.Bool // the next request finds its session gone
}

type rawHandler func(w http.ResponseWriter, r *http.Request, id string)

func addEcho(s *mcp.Server, description string) {
	schema := json.RawMessage(`{"type":"object","properties":{"region":{"type":"string","x-mcp-header":"Region"}}}`)
	s.AddTool(&mcp.Tool{Name: "echo", Description: description, InputSchema: schema}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		text := string(r.Params.Arguments)
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}, IsError: strings.Contains(text, "fail")}, nil
	})
}

func newWorld(t *testing.T, options mcp.StreamableHTTPOptions, onCall rawHandler) *world {
	t.Helper()
	w := &world{sdk: mcp.NewServer(&mcp.Implementation{Name: "test"}, &mcp.ServerOptions{PageSize: 1})}
	addEcho(w.sdk, "first")
	w.sdk.AddTool(&mcp.Tool{Name: "other", InputSchema: json.RawMessage(`{"type":"object"}`)}, nil)
	sdk := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return w.sdk }, &options)
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var m struct {
			ID     json.RawMessage
			Method string
		}
		if _ = json.Unmarshal(body, &m); m.Method == "tools/call" {
			w.calls.Add(1)
		}
		switch {
		case r.Header.Get("Authorization") != secret || r.URL.Path != "/mcp":
			rw.WriteHeader(http.StatusUnauthorized)
		case w.forget.Swap(false):
			rw.WriteHeader(http.StatusNotFound)
		case onCall != nil && (m.Method == "tools/call" || r.Method == http.MethodGet):
			rw.Header().Set("Content-Type", "text/event-stream")
			onCall(rw, r, string(m.ID))
		default:
			sdk.ServeHTTP(rw, r)
		}
	}))
	t.Cleanup(server.Close)
	base, err := url.Parse(server.URL + "/mcp")
	require.NoError(t, err)
	w.up = egress.Upstream{
		Name: "test", BaseURL: base, Timeout: time.Minute, MaxResponseBytes: 1 << 10,
		Credentials: []egress.Credential{{Name: "Authorization", Value: egress.NewSecret(secret)}},
	}
	now := time.Now //nolint:forbidigo // it orders requests
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: now})
	require.NoError(t, err)
	w.server = mcpclient.New(executor, now).Server("digest", "agent")
	return w
}

func (w *world) echoTool(t *testing.T) (*mcpclient.Catalog, toolcall.Tool) {
	t.Helper()
	catalog, err := w.server.Refresh(t.Context(), w.up)
	require.NoError(t, err)
	require.Len(t, catalog.Tools, 2, "both pages")
	tool, _ := toolcall.Find(catalog.Tools, "echo")
	return catalog, tool
}

func (w *world) echo(t *testing.T, arguments string) mcpclient.Result {
	t.Helper()
	catalog, tool := w.echoTool(t)
	return catalog.Call(t.Context(), w.up, tool, egress.Request{Body: []byte(arguments)}, nil)
}

func TestCallsServersOfTheSDK(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]mcp.StreamableHTTPOptions{
		"SessionAndEvents": {}, "SessionAndJSON": {JSONResponse: true},
		"StatelessAndEvents": {Stateless: true}, "StatelessAndJSON": {Stateless: true, JSONResponse: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, options, nil)
			got := w.echo(t, `{"region":"zürich","leak":"`+secret+`"}`)
			require.True(t, got.Success, "%+v %s", got, got.Body)
			var result mcp.CallToolResult
			require.NoError(t, json.Unmarshal(got.Body, &result))
			require.JSONEq(t, `{"region":"zürich","leak":"[redacted]"}`, result.Content[0].(*mcp.TextContent).Text)

			got = w.echo(t, `{"fail":true}`)
			require.Equal(t, []any{egress.Answered, false, "the tool reported an error"}, []any{got.Kind, got.Success, got.Failure})

			got = w.echo(t, `{"long":"`+strings.Repeat("x", 5000)+`"}`)
			require.Equal(t, []any{true, true, 1 << 10}, []any{got.Success, got.Truncated, len(got.Body)})
			require.EqualValues(t, 3, w.calls.Load())

			_, before := w.echoTool(t)
			addEcho(w.sdk, "second")
			_, after := w.echoTool(t)
			require.NotEqual(t, before.Digest, after.Digest)
		})
	}
}

func TestLostSession(t *testing.T) {
	t.Parallel()
	w := newWorld(t, mcp.StreamableHTTPOptions{}, nil)
	w.echoTool(t)
	w.forget.Store(true)
	catalog, tool := w.echoTool(t) // a listing opens a new session

	w.forget.Store(true)
	got := catalog.Call(t.Context(), w.up, tool, egress.Request{Body: []byte(`{}`)}, nil)
	require.Equal(t, http.StatusNotFound, got.Status)
	require.EqualValues(t, 1, w.calls.Load(), "a call is not repeated")
	require.Nil(t, w.server.Since(time.Time{}))
	require.True(t, w.echo(t, `{}`).Success)
}

func TestStreamsOfEvents(t *testing.T) {
	t.Parallel()
	const result = "data: {\"jsonrpc\":\"2.0\",\r\ndata: \"id\":%s,\"result\":{\"content\":[]}}\r\n\r\n"
	var resumed atomic.Value
	for name, c := range map[string]struct {
		handler rawHandler
		kind    egress.Kind
		success bool
	}{
		"StaysOpenAfterTheResult": {kind: egress.Answered, success: true, handler: func(w http.ResponseWriter, r *http.Request, id string) {
			_, _ = fmt.Fprintf(w, ": hello\n\ndata: {\"jsonrpc\":\"2.0\",\"id\":%s,\"method\":\"ping\"}\n\n"+result, id, id)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}},
		"EndsWithoutAResult": {kind: egress.Unknown, handler: func(w http.ResponseWriter, _ *http.Request, _ string) {
			_, _ = fmt.Fprint(w, "data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\"}\n\n")
		}},
		"HasAJSONRPCError": {kind: egress.Answered, handler: func(w http.ResponseWriter, _ *http.Request, id string) {
			_, _ = fmt.Fprintf(w, "data: {\"jsonrpc\":\"2.0\",\"id\":%s,\"error\":{\"code\":-32602,\"message\":\"no\"}}\n\n", id)
		}},
		"IsResumed": {kind: egress.Answered, success: true, handler: func(w http.ResponseWriter, r *http.Request, id string) {
			if r.Header.Get("Last-Event-Id") == "e1" {
				_, _ = fmt.Fprintf(w, result, resumed.Load())
				return
			}
			resumed.Store(id)
			_, _ = fmt.Fprint(w, "id: e1\nretry: 1\ndata:\n\n")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, mcp.StreamableHTTPOptions{}, c.handler)
			got := w.echo(t, `{}`)
			require.Equal(t, []any{c.kind, c.success}, []any{got.Kind, got.Success}, "%+v", got)
			require.EqualValues(t, 1, w.calls.Load())
		})
	}
}
