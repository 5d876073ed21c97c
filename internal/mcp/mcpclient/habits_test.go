package mcpclient_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/internal/mcp/mcpclient"
	"countersign/internal/mcp/toolcall"
)

// habit handles a request in place of the plain server, or returns false.
type habit func(w http.ResponseWriter, r *http.Request, method, id string) bool

func respond(w http.ResponseWriter, id, member string) bool {
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, id, member)
	return true
}

// listWith lists the tools of a plain server with a habit.
func listWith(t *testing.T, path string, h habit) (*mcpclient.Catalog, egress.Upstream, error) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			ID     json.RawMessage
			Method string
		}
		body, _ := io.ReadAll(r.Body)
		if _ = json.Unmarshal(body, &m); h(w, r, m.Method, string(m.ID)) || m.ID == nil {
			return
		}
		respond(w, string(m.ID), map[string]string{
			"server/discover": `"error":{"code":-32601,"message":"no"}`,
			"initialize":      `"result":{"protocolVersion":"2024-10-07","instructions":"Amounts are in cents."}`,
			"tools/list":      `"result":{"tools":[{"name":"pay"}],"nextCursor":null}`,
			"tools/call":      `"result":{"content":[]}`,
		}[m.Method])
	}))
	t.Cleanup(server.Close)
	base, err := url.Parse(server.URL + path)
	require.NoError(t, err)
	up := egress.Upstream{Name: "test", BaseURL: base, Timeout: time.Minute, MaxResponseBytes: 1 << 10}
	now := time.Now //nolint:forbidigo // it orders requests
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: now})
	require.NoError(t, err)
	catalog, err := mcpclient.New(executor, now).Server("digest", "agent").Refresh(t.Context(), up)
	return catalog, up, err
}

// on returns a habit that responds to one method with a body. ID in it stands for the request's id.
func on(method string, status int, contentType, body string) habit {
	return func(w http.ResponseWriter, _ *http.Request, m, id string) bool {
		if m == method {
			w.Header().Set("Content-Type", contentType)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, strings.ReplaceAll(body, "ID", id))
		}
		return m == method
	}
}

func TestHabitsOfServers(t *testing.T) { //nolint:paralleltest,tparallel // it needs the real deadlines
	deadline.Exact(t) // one server lets the probe time out
	const result, events = `{"jsonrpc":"2.0","id":ID,"result":{"content":[]}}`, "text/event-stream"
	var probes atomic.Int32
	for name, h := range map[string]habit{
		"NoLastBlankLine": on("tools/call", 200, events, "data: "+result+"\n"),
		"NoLastLineBreak": on("tools/call", 200, events, "event: message\ndata: "+result),
		"ByteOrderMark":   on("tools/call", 200, events, "\uFEFFdata: "+result+"\n\n"),
		"ListOfMessages":  on("tools/call", 200, "application/json", `[{"jsonrpc":"2.0","method":"notifications/message"},`+result+`]`),
		"IDAsString":      on("tools/call", 200, "application/json", strings.Replace(result, "ID", `"ID"`, 1)),
		"IgnoresCursors":  on("tools/list", 200, "application/json", `{"id":ID,"result":{"tools":[{"name":"pay"}],"nextCursor":"a"}}`),
		"FailsOnDiscover": on("server/discover", 500, "text/plain", "crashed"),
		"ClosesOnDiscover": func(_ http.ResponseWriter, _ *http.Request, method, _ string) bool {
			if method == "server/discover" {
				panic(http.ErrAbortHandler)
			}
			return false
		},
		"NeverAnswersDiscover": func(_ http.ResponseWriter, r *http.Request, method, _ string) bool {
			if method == "server/discover" {
				<-r.Context().Done()
			}
			return false
		},
		"OnlyStatelessAndStartingUp": func(w http.ResponseWriter, _ *http.Request, method, id string) bool {
			switch {
			case method == "initialize":
				return respond(w, id, `"error":{"code":-32022,"message":"unsupported"}`)
			case method == "server/discover" && probes.Add(1) == 1:
				panic(http.ErrAbortHandler)
			}
			return method == "server/discover" && respond(w, id, `"result":{"supportedVersions":["2026-07-28"],"instructions":"Amounts are in cents."}`)
		},
		"RedirectsAndNeedsItsQuery": func(w http.ResponseWriter, r *http.Request, _, _ string) bool {
			if r.RequestURI != "/mcp/?read_only=true" {
				http.Redirect(w, r, "/mcp/", http.StatusTemporaryRedirect)
			}
			return r.RequestURI != "/mcp/?read_only=true"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			catalog, up, err := listWith(t, "/mcp?read_only=true", h)
			require.NoError(t, err)
			require.Equal(t, []any{1, "Amounts are in cents."}, []any{len(catalog.Tools), catalog.Instructions()})
			got := catalog.Call(t.Context(), up, catalog.Tools[0], egress.Request{Body: []byte(`{}`)}, nil)
			require.True(t, got.Success, "%+v", got)
		})
	}
}

func TestCallIsNeitherGuessedNorRedirected(t *testing.T) {
	t.Parallel()
	catalog, up, err := listWith(t, "/mcp", on("tools/call", 200, "text/event-stream", `data: {"id":ID,"result":{"content":[]`))
	require.NoError(t, err)
	require.Equal(t, egress.Unknown, catalog.Call(t.Context(), up, catalog.Tools[0], egress.Request{Body: []byte(`{}`)}, nil).Kind)

	var calls atomic.Int32
	catalog, up, err = listWith(t, "/mcp", func(w http.ResponseWriter, r *http.Request, method, _ string) bool {
		if method == "tools/call" {
			calls.Add(1)
			http.Redirect(w, r, "/mcp/", http.StatusTemporaryRedirect)
		}
		return method == "tools/call"
	})
	require.NoError(t, err)
	require.False(t, catalog.Call(t.Context(), up, catalog.Tools[0], egress.Request{Body: []byte(`{}`)}, nil).Success)
	require.EqualValues(t, 1, calls.Load())
}

func TestFaultsNameTheirCause(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another origin was called") }))
	t.Cleanup(other.Close)
	for cause, c := range map[string]struct {
		habit
		permanent bool
	}{
		"check the upstream's credentials": {on("initialize", 401, "text/plain", ""), true},
		"Streamable HTTP endpoint":         {on("initialize", 405, "text/plain", ""), true},
		`"text/html"`:                      {on("initialize", 200, "text/html", "<html>"), true},
		"does not have that method":        {on("tools/list", 200, "application/json", `{"id":ID,"error":{"code":-32601}}`), true},
		"status 503":                       {on("tools/list", 503, "text/plain", ""), false},
		"error -32001":                     {on("tools/list", 200, "application/json", `{"id":ID,"error":{"code":-32001}}`), false},
		"status 429":                       {on("initialize", 429, "text/plain", ""), false},
		"keeps exiting (exit status 4)":    {on("initialize", 503, "application/json", `{"id":ID,"error":{"message":"the program keeps exiting: exit status 4"}}`), true},
		"redirects to " + other.URL + "/v2;": {func(w http.ResponseWriter, r *http.Request, _, _ string) bool {
			http.Redirect(w, r, other.URL+"/v2?state=x", http.StatusTemporaryRedirect)
			return true
		}, true},
	} {
		_, _, err := listWith(t, "/mcp", c.habit)
		require.ErrorContains(t, err, cause)
		require.Equal(t, c.permanent, errors.Is(err, toolcall.ErrPermanent), cause)
	}
}

func TestToolsThatCannotBeOfferedAreLeftOut(t *testing.T) {
	t.Parallel()
	catalog, _, err := listWith(t, "/mcp", on("tools/list", 200, "application/json", `{"id":ID,"result":{"tools":[{"name":"good"},{"name":"good"},
		null,{"name":".."},{"name":"text","inputSchema":{"type":"string"}},{"name":"task","execution":{"taskSupport":"required"}},
		{"name":"twice"},{"name":"twice","description":"another"},{"name":"cancel_ticket"}]}}`))
	require.NoError(t, err)
	require.Len(t, catalog.Tools, 1)
	require.Len(t, catalog.Warnings, 6)
	require.Contains(t, catalog.Warnings, `the tool "text" is left out: its inputSchema does not describe an object`)
}
