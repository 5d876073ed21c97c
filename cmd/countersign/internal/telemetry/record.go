package telemetry

import (
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"countersign/approvals"
)

// Committed records ticket events after their transaction has committed.
func (t *Telemetry) Committed(tr approvals.Transition) {
	ticket := tr.Ticket
	for _, e := range tr.Events {
		t.events.WithLabelValues(string(e.Type)).Inc()
		if e.Data.Refusal != nil {
			t.refusals.WithLabelValues(string(e.Data.Refusal.Code)).Inc()
		}
		if e.Type == approvals.EventApproved && len(ticket.Plan.Stages) > 0 && !ticket.UsesGrant() {
			t.approval.WithLabelValues(ticket.Plan.Rule).Observe(e.At.Sub(ticket.CreatedAt).Seconds())
		}
		if e.State.Final() && e.At.Equal(ticket.FinishedAt) && ended(e.Type) {
			t.finished.WithLabelValues(ticket.Plan.Rule, string(e.State)).Inc()
			if !ticket.ExecutionStartedAt.IsZero() && ticket.Plan.Run == nil {
				t.upstream.WithLabelValues(ticket.Call.Upstream, string(e.State)).Observe(e.At.Sub(ticket.ExecutionStartedAt).Seconds())
			}
		}
	}
}

// ended reports whether an event of this type ends a ticket.
func ended(e approvals.EventType) bool {
	switch e { //nolint:exhaustive // the others leave a ticket as it is, or correct its end
	case approvals.EventSucceeded, approvals.EventFailed, approvals.EventOutcomeUnknown, approvals.EventDenied,
		approvals.EventExpired, approvals.EventCancelled:
		return true
	}
	return false
}

// Request records a finished request. ctx is the request's context, with its span.
func (t *Telemetry) Request(ctx context.Context, method, route string, status int, took time.Duration, ticketID string) {
	if route == "" {
		route = "none"
	}
	t.requests.WithLabelValues(knownMethod(method), route, strconv.Itoa(status)).Observe(took.Seconds())
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetName(knownMethod(method) + " " + route)
	span.SetAttributes(attribute.String("http.route", route))
	if ticketID != "" {
		span.SetAttributes(attribute.String("countersign.ticket_id", ticketID))
	}
}

// knownMethod keeps arbitrary methods out of the labels.
func knownMethod(method string) string {
	switch method {
	case "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
		return method
	}
	return "other"
}

// Job runs a job in a span. late is the delay after its due time. putOff reports whether an error only postpones the
// job.
func (t *Telemetry) Job(ctx context.Context, kind, ticketID string, late time.Duration, putOff func(error) bool, run func(context.Context) error) error {
	ctx, span := t.tracer.Start(ctx, "job "+kind, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
		attribute.String("countersign.job", kind), attribute.String("countersign.ticket_id", ticketID)))
	defer span.End()
	t.jobsLate.WithLabelValues(kind).Observe(max(late, 0).Seconds())
	began := time.Now() //nolint:forbidigo // it only measures a duration
	err := run(ctx)
	result := "done"
	switch {
	case err != nil && putOff(err):
		result = "later"
	case err != nil:
		result = "error"
		span.SetStatus(codes.Error, "the job failed and will be retried")
	}
	t.jobs.WithLabelValues(kind, result).Observe(time.Since(began).Seconds()) //nolint:forbidigo // see above
	return err
}
