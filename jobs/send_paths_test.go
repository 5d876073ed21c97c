package jobs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/execution"
	"countersign/internal/mcp/toolcall"
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/policy/accesscall"
	"countersign/test/jobstest"
)

// toolServer is an MCP server of the official SDK with the one tool erase.
type toolServer struct {
	*mcp.Server
	calls atomic.Int32
	down  atomic.Bool
}

func (s *toolServer) define(description string) {
	s.AddTool(&mcp.Tool{Name: "erase", Description: description, InputSchema: json.RawMessage(`{"type":"object"}`)},
		func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			s.calls.Add(1)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "erased"}}}, nil
		})
}

// submitTool opens the ticket of a call to erase, as the server defines it now.
func (w *world) submitTool(r *jobs.Runner) string {
	w.TB.Helper()
	tools, err := r.ListTools(w.TB.Context(), "billing", jobstest.CallerName, "")
	require.NoError(w.TB, err)
	config, request := w.Config.Load(), w.Request(jobstest.Call{Quiet: true})
	caller, _ := config.Caller(jobstest.CallerName)
	request.Submission.Call = toolcall.New("billing", "erase", tools[0].Digest, nil)
	request.Plan = config.Plan(caller, "", request.Submission.Call, jobstest.WallClock())
	request.Plan.OnRepeat = true // so that the test decides when it is sent
	res, err := w.Store.Submit(w.TB.Context(), request)
	require.NoError(w.TB, err)
	return w.Decide(res.Ticket.ID, "ana", approvals.Approve).ID
}

func TestE2EToolCallIsSentOnlyWithItsSubmittedDefinition(t *testing.T) {
	t.Parallel()
	tools := &toolServer{Server: mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)}
	tools.define("first")
	sdk := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools.Server }, &mcp.StreamableHTTPOptions{Stateless: true})
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if tools.down.Load() {
			rw.WriteHeader(http.StatusBadGateway)
			return
		}
		sdk.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)
	w := setup(t, func(s *jobstest.Shape) {
		s.Upstream = server.URL
		s.Swap = []string{"idempotent: false", "protocol: mcp", "methods: [GET]", "tool: read", "methods: [PATCH]", "tool: patch"}
	})
	r := w.started()
	sent, changed, down := w.submitTool(r), w.submitTool(r), w.submitTool(r)

	_, status, body := w.repeat(r, sent).seen()
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, body, "erased")
	require.Equal(t, approvals.Succeeded, w.Ticket(sent).State)

	tools.define("second")
	heads, _, _ := w.repeat(r, changed).seen()
	require.Zero(t, heads)
	require.Equal(t, "tool_changed", w.Ticket(changed).Problem.Code)

	tools.down.Store(true)
	for range 3 {
		require.ErrorIs(t, r.Direct(t.Context(), down, newSink()), execute.ErrNotDirect)
	}
	require.Equal(t, approvals.Approved, w.Ticket(down).State, "an approved call outlasts an outage")
	require.EqualValues(t, 1, w.Ticket(down).Epoch, "later attempts add no events")
	_, err := r.ListTools(t.Context(), "billing", jobstest.CallerName, "")
	require.Error(t, err)
	require.EqualValues(t, 1, tools.calls.Load())

	tools.define("first")
	tools.down.Store(false)
	w.repeat(r, down)
	require.Equal(t, approvals.Succeeded, w.Ticket(down).State)
}

func TestE2EPreviewIsReadWithCredentialsAndGuardsTheCall(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) {
		s.More = `preview: {path: "/customers/42", if_match: true}`
		s.Swap = []string{"idempotent: false", "concurrency: 1"}
	})
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		if rw.Header().Set("Etag", `"v1"`); r.Method != http.MethodGet {
			rw.WriteHeader(http.StatusPreconditionFailed)
		}
		_, _ = io.WriteString(rw, `{"name":"Ada"}`)
	})
	w.Run()
	id := w.Submit(jobstest.Call{Quiet: true}).ID
	w.Await(id, "previewed", func(t approvals.Ticket) bool { return !t.AwaitsPreview() })
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitState(id, approvals.Failed)
	require.Contains(t, w.Ticket(id).Problem.Detail, "the object changed")
	sent := w.Upstream.Requests()
	require.Len(t, sent, 2)
	require.Equal(t, []string{"GET", "Bearer first", `"v1"`}, []string{sent[0].Method, sent[0].Header.Get("Authorization"), sent[1].Header.Get("If-Match")})
}

func TestAccessCallIsStreamedAndCountsForTheBreaker(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) {
		s.Swap = []string{"idempotent: false", "concurrency: 1, breaker: {failures: 1, within: 1m, for: 10m}"}
	})
	r := w.started()
	request := accesscall.Request{
		Config: w.Config.Load(), Call: approvals.Call{Upstream: "billing", Method: http.MethodGet, Path: "/a"},
		Record: audit.AccessRecord{Caller: jobstest.CallerName, Upstream: "billing", Method: http.MethodGet, Path: "/a", Rule: "read-only"},
	}
	for _, want := range []int{http.StatusOK, http.StatusServiceUnavailable} {
		w.Upstream.Status(want)
		access, err := r.BeginAccess(t.Context(), request)
		require.NoError(t, err)
		s := newSink()
		require.NoError(t, access.Send(t.Context(), s))
		_, status, _ := s.seen()
		require.Equal(t, want, status)
	}
	_, err := r.BeginAccess(t.Context(), request)
	var full *execution.NoRoomError
	require.ErrorAs(t, err, &full)
	require.True(t, full.Open)
	require.Equal(t, "Bearer first", w.Upstream.Requests()[0].Header.Get("Authorization"))
}

func TestE2EUnansweredReadOnlyToolIsNoIncident(t *testing.T) {
	t.Parallel()
	tools := mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)
	tools.AddTool(&mcp.Tool{Name: "read", InputSchema: json.RawMessage(`{"type":"object"}`), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, nil)
	sdk := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, &mcp.StreamableHTTPOptions{Stateless: true})
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte("tools/call")) {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		sdk.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)
	w := setup(t, func(s *jobstest.Shape) {
		s.Upstream = server.URL
		s.Swap = []string{"idempotent: false", "protocol: mcp", "methods: [GET]", "tool: read", "methods: [PATCH]", "tool: patch"}
	})
	listed, err := w.started().ListTools(t.Context(), "billing", jobstest.CallerName, "")
	require.NoError(t, err)
	config, request := w.Config.Load(), w.Request(jobstest.Call{Quiet: true})
	caller, _ := config.Caller(jobstest.CallerName)
	request.Submission.Call = toolcall.New("billing", "read", listed[0].Digest, nil)
	request.Plan = config.Plan(caller, "", request.Submission.Call, jobstest.WallClock())
	res, err := w.Store.Submit(t.Context(), request)
	require.NoError(t, err)
	w.AwaitState(res.Ticket.ID, approvals.OutcomeUnknown)
	list, err := w.Store.Incidents(t.Context())
	require.NoError(t, err)
	require.Empty(t, list)
}
