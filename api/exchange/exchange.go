// Package exchange holds what the REST API, the proxy and MCP share about one HTTP request: its client, what its log
// line needs, its body, its wait and its error response.
package exchange

import (
	"context"

	"github.com/labstack/echo/v4"

	"countersign/api/gate"
	"countersign/api/strictjson"
)

// Exchange is the state of one request. Middleware fills in the client. Handlers add what the log line needs.
type Exchange struct {
	*gate.Client
	// Key is the Idempotency-Key of a submit, and Body its decoded body.
	Key  string
	Body strictjson.Document

	// ReportsRun is true for a heartbeat or an exit status, which the key of a run that has ended may still send.
	ReportsRun bool
	// CountSubmit is set only for a run's key; see [Exchange.LimitSubmit].
	CountSubmit func() error

	// Stream is true for an event stream or an export. Those call Reauthenticate periodically to check that the client
	// still has access.
	Stream         bool
	Reauthenticate func(ctx context.Context) (*Exchange, error)
	Export         string // the media type, if the request is an export

	AccessRecord string // the ID of the record, for a call without a ticket
	RequestID    string // the request id, when the response carries the upstream's instead
	Unlogged     bool   // write no log line
	Abort        bool   // abort the connection, so that a partial response does not look complete
	LastByte     []byte // of a streamed response with a Content-Length; it is written when the handler has returned
	Code         string // the code of the problem that was sent
	TokenError   string // why a token was rejected; logged, not sent
	Cause        error
	WriteErr     error
	Stack        string
}

type contextKey struct{}

// With returns a context that carries x.
func With(ctx context.Context, x *Exchange) context.Context {
	return context.WithValue(ctx, contextKey{}, x)
}

// Of returns the request's exchange, or an empty, unauthenticated one.
func Of(ctx context.Context) *Exchange {
	if x, ok := ctx.Value(contextKey{}).(*Exchange); ok {
		return x
	}
	return &Exchange{Client: &gate.Client{}}
}

// RejectedRequestID is the context key of an X-Request-Id that was removed as unsafe for logs. At the proxy it may be
// part of the call.
type RejectedRequestID struct{}

// RequestID returns Countersign's id for the request, even if a proxied response carries the upstream's.
func RequestID(c echo.Context) string {
	if id := Of(c.Request().Context()).RequestID; id != "" {
		return id
	}
	return c.Response().Header().Get(echo.HeaderXRequestID)
}
