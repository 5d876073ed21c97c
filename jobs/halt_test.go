package jobs_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
)

var haltingOperator = approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "api"}

// The open transaction stands for one that has seen the switch off, and is about to commit a send intent.
func TestHaltWaitsForTransactionsThatSawTheSwitchOff(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.Runner() // no worker has created the queue
	tx, err := w.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(t.Context()) //nolint:errcheck // it may have ended
	_, err = tx.Exec(t.Context(), `SELECT FROM river_queue`)
	require.NoError(t, err)
	ctx, giveUp := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.Halt(ctx, haltingOperator, "a leak") }()
	dbtest.Eventually(t, "the event", func() bool {
		noted, err := dbtest.ServiceEvents(t.Context(), w.Store, "calls")
		return err == nil && len(noted) == 1
	})
	time.AfterFunc(200*time.Millisecond, giveUp) // long enough for a halt that does not wait
	require.ErrorIs(t, <-done, context.Canceled)
	require.NoError(t, tx.Rollback(t.Context()))
	require.NoError(t, r.Halt(t.Context(), haltingOperator, "a leak"))
}

func TestHaltStopsToolListingInEveryProcess(t *testing.T) {
	t.Parallel()
	tools := &toolServer{Server: mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)}
	tools.define("first")
	sdk := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools.Server }, &mcp.StreamableHTTPOptions{Stateless: true})
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		sdk.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)
	w := setup(t, func(s *jobstest.Shape) {
		s.Upstream = server.URL
		s.Swap = []string{"idempotent: false", "protocol: mcp", "methods: [GET]", "tool: read", "methods: [PATCH]", "tool: patch"}
	})
	warm, cold := w.Runner(), w.Runner()
	known, err := warm.ListTools(t.Context(), "billing", jobstest.CallerName, "")
	require.NoError(t, err)
	require.NoError(t, cold.Halt(t.Context(), haltingOperator, "a leak"))
	before := requests.Load()

	listed, err := warm.ListTools(t.Context(), "billing", jobstest.CallerName, "")
	require.NoError(t, err)
	require.Equal(t, known, listed, "agents keep their tools")
	_, err = cold.ListTools(t.Context(), "billing", jobstest.CallerName, "erase")
	require.ErrorContains(t, err, "halted")
	require.Empty(t, cold.ToolInstructions(t.Context(), "billing", jobstest.CallerName))
	require.Equal(t, before, requests.Load())

	require.NoError(t, warm.Resume(t.Context(), haltingOperator, ""))
	_, err = cold.ListTools(t.Context(), "billing", jobstest.CallerName, "erase")
	require.NoError(t, err)
}

func TestHaltStopsTheNextPreview(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.More = `preview: {path: "/customers/42"}` })
	w.started()
	preview := func() {
		w.Await(w.Submit(jobstest.Call{Quiet: true}).ID, "previewed", func(t approvals.Ticket) bool { return !t.AwaitsPreview() })
	}
	preview()
	require.NoError(t, w.Runner().Halt(t.Context(), haltingOperator, "a leak"))
	preview()
	require.Len(t, w.Upstream.Requests(), 1)
}
