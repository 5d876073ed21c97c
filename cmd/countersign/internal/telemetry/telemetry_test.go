package telemetry_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/telemetry"
	"countersign/db/execution"
)

var at = time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)

func setup(t *testing.T, env map[string]string) *telemetry.Telemetry {
	t.Helper()
	tm, err := telemetry.New(t.Context(), telemetry.Config{Version: "v1", Getenv: func(name string) string { return env[name] }})
	require.NoError(t, err)
	return tm
}

func scrape(t *testing.T, tm *telemetry.Telemetry) string {
	t.Helper()
	w := httptest.NewRecorder()
	tm.Metrics().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, w.Code)
	return w.Body.String()
}

func TestTicketsAreCountedByRuleUpstreamAndOutcome(t *testing.T) {
	t.Parallel()
	tm := setup(t, nil)
	ticket := approvals.Ticket{
		CreatedAt: at, ExecutionStartedAt: at.Add(time.Minute), FinishedAt: at.Add(61 * time.Second),
		Call: approvals.Call{Upstream: "billing"}, Plan: approvals.Plan{Rule: "refunds", Stages: []approvals.Stage{{}}},
	}
	event := func(typ approvals.EventType, after time.Duration, state approvals.State, data approvals.Data) {
		tm.Committed(approvals.Transition{Ticket: ticket, Events: []approvals.Event{{Type: typ, At: at.Add(after), State: state, Data: data}}})
	}
	event(approvals.EventRefused, time.Second, approvals.Pending, approvals.Data{Refusal: &approvals.Refusal{Code: approvals.CodeNotFound}})
	event(approvals.EventApproved, 30*time.Second, approvals.Approved, approvals.Data{})
	event(approvals.EventSucceeded, 61*time.Second, approvals.Succeeded, approvals.Data{})
	event(approvals.EventCallbackDelivered, 61*time.Second, approvals.Succeeded, approvals.Data{})

	got := scrape(t, tm)
	for _, line := range []string{
		`countersign_events_total{type="ticket.approved"} 1`,
		`countersign_refusals_total{code="` + string(approvals.CodeNotFound) + `"} 1`,
		`countersign_approval_seconds_sum{rule="refunds"} 30`,
		`countersign_tickets_finished_total{rule="refunds",state="succeeded"} 1`,
		`countersign_upstream_seconds_sum{state="succeeded",upstream="billing"} 1`,
		`countersign_build_info{version="v1"} 1`,
	} {
		require.Contains(t, got, line+"\n")
	}
}

// A rate over a series that begins with its first event does not see that one, and there may be one a day.
func TestEventCountersStartAtZero(t *testing.T) {
	t.Parallel()
	got := scrape(t, setup(t, nil))
	for _, typ := range approvals.EventTypes() {
		require.Contains(t, got, `countersign_events_total{type="`+string(typ)+`"} 0`+"\n")
	}
}

func TestPostponedJobsAreNotErrors(t *testing.T) {
	t.Parallel()
	tm := setup(t, nil)
	later := errors.New("later")
	for _, err := range []error{nil, later, errors.New("broken")} {
		got := tm.Job(t.Context(), "execute", "tkt_1", time.Second, func(e error) bool { return errors.Is(e, later) }, func(context.Context) error { return err })
		require.Equal(t, err, got)
	}
	got := scrape(t, tm)
	for _, result := range []string{"done", "later", "error"} {
		require.Contains(t, got, `countersign_job_seconds_count{kind="execute",result="`+result+`"} 1`)
	}
	require.Contains(t, got, `countersign_job_late_seconds_sum{kind="execute"} 3`)
}

func TestArbitraryInputIsNotALabel(t *testing.T) {
	t.Parallel()
	tm := setup(t, nil)
	tm.Request(t.Context(), "BREW", "", 404, time.Millisecond, "")
	require.Contains(t, scrape(t, tm), `countersign_http_request_seconds_count{method="other",route="none",status="404"} 1`)
}

type store struct {
	vitals execution.Vitals
	err    error
}

func (s store) Vitals(context.Context) (execution.Vitals, error) { return s.vitals, s.err }

func TestUnavailableDatabaseIsAMetric(t *testing.T) {
	t.Parallel()
	down := setup(t, nil)
	down.Watch(store{err: errors.New("no route")})
	got := scrape(t, down)
	require.Contains(t, got, "countersign_database_up 0\n")
	require.NotContains(t, got, "countersign_workers")

	up := setup(t, nil)
	up.Watch(store{vitals: execution.Vitals{Workers: 2, Configurations: 2, Hold: approvals.HoldUnseen, Queues: []execution.QueueVitals{{Name: "execute", Waiting: 3, Oldest: 4 * time.Second}}}})
	got = scrape(t, up)
	for _, line := range []string{"countersign_database_up 1", "countersign_workers 2", "countersign_configurations 2", `countersign_calls_on_hold{reason="log_unseen"} 1`, `countersign_calls_on_hold{reason="halted"} 0`, "countersign_river_led 0", "countersign_jobs_abandoned 0", `countersign_queue_waiting{queue="execute"} 3`, `countersign_queue_oldest_seconds{queue="execute"} 4`} {
		require.Contains(t, got, line+"\n")
	}
	require.NotContains(t, got, "checkpoint_age", "there is no checkpoint, and so no age")
}

// TestTracesGoWhereTheEnvironmentSays is against a real receiver of OTLP over HTTP.
func TestTracesGoWhereTheEnvironmentSays(t *testing.T) { // the exporter reads the environment itself, so it is not parallel
	var received atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/v1/traces" && len(b) > 0 {
			received.Add(1)
		}
		w.Header().Set("Content-Type", "application/x-protobuf")
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	tm := setup(t, map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": collector.URL})
	require.NotNil(t, tm.QueryTracer())
	var written strings.Builder
	log := slog.New(telemetry.Traced(slog.NewTextHandler(&written, nil))).With(slog.Int("a", 1))
	front := tm.Serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		log.InfoContext(r.Context(), "request")
		tm.Request(r.Context(), r.Method, "/v1/tickets/:id", 200, time.Millisecond, "tkt_1")
	}))
	front.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/tickets/tkt_1", nil))
	require.NoError(t, tm.Close(t.Context()))
	require.Positive(t, received.Load(), "the spans arrived")
	require.Regexp(t, `a=1 trace_id=[0-9a-f]{32} span_id=[0-9a-f]{16}\n`, written.String(), "a line names its trace")
	log.InfoContext(t.Context(), "alone")
	require.Regexp(t, `alone a=1\n$`, written.String())

	silent := setup(t, nil)
	require.Nil(t, silent.QueryTracer(), "without an address nothing is traced")
	require.NoError(t, silent.Close(t.Context()))
}

func TestLostTracesAreLogged(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	var written strings.Builder
	tm, err := telemetry.New(t.Context(), telemetry.Config{Getenv: os.Getenv, Logger: slog.New(slog.NewTextHandler(&written, nil))})
	require.NoError(t, err)
	require.NoError(t, tm.Job(t.Context(), "execute", "", 0, nil, func(context.Context) error { return nil }))
	require.NoError(t, tm.Close(t.Context()))
	require.Regexp(t, `msg="traces could not be sent" lost=1 error=.*404`, written.String())
}
