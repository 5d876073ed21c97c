package api

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/api/proxy"
	"countersign/approvals"
	"countersign/internal/text/shorten"
)

func setContext(ctx context.Context, c echo.Context) { c.SetRequest(c.Request().WithContext(ctx)) }

// relayed reports whether a 5xx response came from an upstream. Countersign's own errors always set code.
func relayed(x *exchange.Exchange, route string) bool {
	return strings.HasPrefix(route, proxy.Prefix) && x.Code == "" && x.Cause == nil
}

func newExchange(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		x := &exchange.Exchange{Client: &gate.Client{Trace: traceparent(c.Request().Header)}}
		defer x.Release()
		setContext(exchange.With(c.Request().Context(), x), c)
		err := next(c)
		if x.Abort { // the request has been logged by now
			panic(http.ErrAbortHandler)
		}
		if x.LastByte != nil {
			_, _ = c.Response().Write(x.LastByte) // if the client has left, there is nothing more to do
		}
		return err
	}
}

var goodRequestID = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// cleanRequestID removes a request id that is unsafe for logs and responses, so that a new one is generated. The
// original stays in the context, because at the proxy it may be part of the call.
func cleanRequestID(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		h := c.Request().Header
		if ids := h.Values(echo.HeaderXRequestID); len(ids) > 0 && (len(ids) != 1 || !goodRequestID.MatchString(ids[0])) {
			setContext(context.WithValue(c.Request().Context(), exchange.RejectedRequestID{}, ids), c)
			h.Del(echo.HeaderXRequestID)
		}
		return next(c)
	}
}

func newRequestID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return "" // no randomness: serve the request without an id
	}
	return strings.TrimPrefix(approvals.TicketID(id), "tkt_")
}

// recoverPanics turns a panic into an internal problem. The panic's text and stack are only logged.
func recoverPanics() echo.MiddlewareFunc {
	return middleware.RecoverWithConfig(middleware.RecoverConfig{
		DisableStackAll: true, DisableErrorHandler: true, StackSize: 8 << 10,
		LogErrorFunc: func(c echo.Context, err error, stack []byte) error {
			exchange.Of(c.Request().Context()).Stack = string(stack)
			// Not wrapped: a panic must be a 500 even if its value is a client error.
			return problem.Unexpected(fmt.Errorf("panic: %v", err)) //nolint:errorlint // see above
		},
	})
}

// statusClientClosed replaces a 5xx status in metrics when the client has disconnected. Long polls often end that way
// and must not trigger alerts.
const statusClientClosed = 499

// logRequests writes one line per request. It logs the route's template, never a query, body or header.
func (s *Server) logRequests() echo.MiddlewareFunc {
	return middleware.RequestLoggerWithConfig(middleware.RequestLoggerConfig{
		LogLatency: true, LogRemoteIP: true, LogMethod: true, LogRoutePath: true, LogStatus: true,
		LogResponseSize: true, HandleError: true,
		LogValuesFunc: func(c echo.Context, v middleware.RequestLoggerValues) error {
			ctx := c.Request().Context()
			if x := exchange.Of(ctx); !x.Unlogged {
				s.log.LogAttrs(ctx, levelOf(ctx, v), "request", requestAttrs(make([]slog.Attr, 0, 12), c, v, x)...)
			}
			if ctx.Err() != nil && v.Status >= http.StatusInternalServerError {
				v.Status = statusClientClosed
			}
			s.observe(ctx, v.Method, v.RoutePath, v.Status, v.Latency, exchange.Of(ctx).Ticket)
			return nil
		},
	})
}

func levelOf(ctx context.Context, v middleware.RequestLoggerValues) slog.Level {
	switch {
	case ctx.Err() != nil: // the client disconnected, so the status does not indicate a fault
		return slog.LevelInfo
	case v.Status >= http.StatusInternalServerError && relayed(exchange.Of(ctx), v.RoutePath):
		return slog.LevelInfo // the upstream's own response
	case v.Status >= http.StatusInternalServerError:
		return slog.LevelError
	case v.Method == http.MethodGet && (v.RoutePath == "/healthz" || v.RoutePath == "/readyz"):
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

func requestAttrs(attrs []slog.Attr, c echo.Context, v middleware.RequestLoggerValues, x *exchange.Exchange) []slog.Attr {
	attrs = append(attrs,
		slog.String("request_id", exchange.RequestID(c)),
		slog.String("method", shorten.Bytes(v.Method, 16)), slog.String("route", shorten.Bytes(v.RoutePath, 128)),
		slog.Int("status", v.Status), slog.Float64("duration_ms", float64(v.Latency.Microseconds())/1000),
		slog.Int64("bytes_out", v.ResponseSize), slog.String("remote_ip", v.RemoteIP),
	)
	for _, a := range []slog.Attr{
		slog.String("caller", x.Caller.Name), slog.String("person", x.Person.Name), slog.String("ticket_id", x.Ticket),
		slog.String("access_record", x.AccessRecord), slog.String("caller_trace_id", traceOf(x.Trace)),
		slog.String("problem", x.Code), slog.String("token_refused", x.TokenError), slog.String("stack", x.Stack),
	} {
		if a.Value.String() != "" {
			attrs = append(attrs, a)
		}
	}
	if c.Request().Context().Err() != nil {
		attrs = append(attrs, slog.Bool("client_gone", true))
	}
	if x.Replayed {
		attrs = append(attrs, slog.Bool("replayed", true))
	}
	if x.Cause != nil && v.Status >= http.StatusInternalServerError {
		attrs = append(attrs, slog.String("error", x.Cause.Error()))
	}
	if x.WriteErr != nil {
		attrs = append(attrs, slog.String("write_error", x.WriteErr.Error()))
	}
	return attrs
}

func noStore(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		c.Response().Header().Set("Cache-Control", "no-store") // a handler may override it
		return next(c)
	}
}

// deadline bounds the handling of a request. A requested wait is added to the timeout.
func (s *Server) deadline(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		if exchange.Of(r.Context()).Stream {
			return next(c) // a stream bounds each read and write instead
		}
		wait, err := exchange.ParseWait(r.URL.Query().Get("wait"), r.Header.Get("Prefer"), s.maxWait)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(r.Context(), s.timeout+wait.Length)
		defer cancel()
		defer c.SetRequest(r) // so the log sees the client's context, not this deadline
		setContext(ctx, c)
		return next(c)
	}
}

// joinLists joins list-valued headers that came in several lines (RFC 9110 section 5.3).
func joinLists(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		h := c.Request().Header
		for _, name := range []string{"Prefer", "If-Match", "If-None-Match", "Accept"} {
			if lines := h.Values(name); len(lines) > 1 {
				h.Set(name, strings.Join(lines, ", "))
			}
		}
		return next(c)
	}
}

// onlyQuery refuses query parameters that are unknown, empty or repeated. Only state may be repeated. Ignoring them
// would hide a client's mistakes.
func onlyQuery(names ...string) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			if items := queryProblems(c.Request().URL.RawQuery, names); len(items) > 0 {
				return problem.List(problem.InvalidParameter, items)
			}
			return next(c)
		}
	}
}

func queryProblems(raw string, names []string) []problem.Item {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return []problem.Item{{Detail: "the query string is malformed"}}
	}
	var items []problem.Item
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if len(items) == problem.MaxItems {
			break
		}
		values := query[name]
		switch {
		case !slices.Contains(names, name):
			detail := "unknown parameter " + problem.Quote(name)
			if near := problem.Nearest(name, names); near != "" {
				detail += " (did you mean " + problem.Quote(near) + "?)"
			} else if len(names) > 0 {
				detail += "; use one of: " + strings.Join(names, ", ")
			}
			items = append(items, problem.Item{Parameter: shorten.Bytes(name, 64), Detail: detail})
		case values[0] == "" && name != "page_token": // an empty token is the first page
			items = append(items, problem.Item{Parameter: name, Detail: "parameter " + problem.Quote(name) + " is empty"})
		case len(values) > 1 && name != "state":
			items = append(items, problem.Item{Parameter: name, Detail: "parameter " + problem.Quote(name) + " is given more than once"})
		}
	}
	return items
}
