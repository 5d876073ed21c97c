package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

const scope = "countersign"

// makeTracer sends traces where the environment says. The exporter reads the rest of
// OpenTelemetry's variables itself: headers, certificates, timeouts.
func (t *Telemetry) makeTracer(ctx context.Context, c Config) error {
	t.stop = func(context.Context) error { return nil }
	if c.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && c.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" ||
		c.Getenv("OTEL_SDK_DISABLED") == "true" {
		t.tracer = noop.NewTracerProvider().Tracer(scope)
		return nil
	}
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return fmt.Errorf("send traces: %w", err)
	}
	name := c.Getenv("OTEL_SERVICE_NAME")
	if name == "" {
		name = "countersign"
	}
	about := resource.NewSchemaless(attribute.String("service.name", name), attribute.String("service.version", c.Version))
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(loggingExporter{exporter, t.log}), sdktrace.WithResource(about))
	t.provider, t.tracer, t.stop = provider, provider.Tracer(scope), provider.Shutdown
	return nil
}

// loggingExporter logs why traces could not be sent. OpenTelemetry would print the error, and our log cuts a library's
// output at the first quote.
type loggingExporter struct {
	sdktrace.SpanExporter
	log *slog.Logger
}

// ExportSpans sends spans, and logs a failure.
func (e loggingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil {
		e.log.WarnContext(ctx, "traces could not be sent", slog.Int("lost", len(spans)), slog.Any("error", err))
	}
	return nil
}

// Serve traces each request except health checks. It links to a caller's trace instead of continuing it, so that
// callers cannot decide what is sampled.
func (t *Telemetry) Serve(next http.Handler) http.Handler {
	if t.provider == nil {
		return next
	}
	return otelhttp.NewHandler(next, "request",
		otelhttp.WithTracerProvider(t.provider), otelhttp.WithMeterProvider(metricnoop.NewMeterProvider()),
		otelhttp.WithPropagators(propagation.TraceContext{}), otelhttp.WithPublicEndpointFn(func(*http.Request) bool { return true }),
		otelhttp.WithFilter(func(r *http.Request) bool { return r.URL.Path != "/healthz" && r.URL.Path != "/readyz" }))
}

// queryTracer makes a span for each statement. A span has the statement's constant text, and never its arguments.
type queryTracer struct{ tracer trace.Tracer }

// TraceQueryStart begins a span, if it is part of a trace.
func (q queryTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if !trace.SpanFromContext(ctx).IsRecording() {
		return ctx
	}
	ctx, _ = q.tracer.Start(ctx, "query", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
		attribute.String("db.system.name", "postgresql"), attribute.String("db.query.text", data.SQL)))
	return context.WithValue(ctx, querySpanKey{}, true)
}

// querySpanKey marks a context whose span belongs to a statement.
type querySpanKey struct{}

// TraceQueryEnd ends the span.
func (q queryTracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	if ctx.Value(querySpanKey{}) == nil {
		return
	}
	span := trace.SpanFromContext(ctx)
	if data.Err != nil {
		span.SetStatus(codes.Error, "the statement failed")
	}
	span.End()
}
