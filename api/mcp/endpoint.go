package mcp

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/text/boundedjson"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

// Path is the endpoint of the HTTP upstreams. The endpoint of each MCP upstream is below it.
const Path = "/mcp"

const revisionHeader = "Mcp-Protocol-Version"

// Serves reports whether a request is for an MCP endpoint.
func Serves(c echo.Context) bool { return strings.HasPrefix(c.Path(), Path) }

// post is the state of one POST. The SDK passes it to the method handlers in their context.
type post struct {
	// http ends when the client leaves or cancels the request. The SDK's own context does not.
	http   context.Context //nolint:containedctx // see above
	x      *exchange.Exchange
	source toolSource
	header http.Header
	// revision is the client's. It is "" for a client that is too old to name it.
	revision string
	arrived  time.Time
	// refusal replaces the SDK's response, which would have status 200.
	refusal atomic.Pointer[problem.Error]
}

type postKey struct{}

func postOf(ctx context.Context) *post {
	r, _ := ctx.Value(postKey{}).(*post) // serve always sets it
	return r
}

// rpcEnvelope is the part of a JSON-RPC message that is needed before the SDK reads it.
type rpcEnvelope struct {
	ID     jsontext.Value `json:"id"`
	Method string         `json:"method"`
	Params struct {
		Name      string         `json:"name"`
		RequestID jsontext.Value `json:"requestId"`
		Meta      struct {
			ProgressToken jsontext.Value `json:"progressToken"`
		} `json:"_meta"`
	} `json:"params"`
}

// decodedBySDK has the members of a message that the SDK decodes into maps and lists. It leaves arguments as they are.
type decodedBySDK struct {
	Error  any
	Params struct {
		Meta any `json:"_meta"`

		Capabilities, ClientInfo, Context, InputResponses, Notifications any
	}
}

// rpcIDKey stores a request's JSON-RPC id in the echo context, for error responses.
const rpcIDKey = "jsonrpc-id"

// Serve handles one POST to an MCP endpoint.
func (s *Server) Serve(c echo.Context) error {
	r, x := c.Request(), exchange.Of(c.Request().Context())
	source, err := s.sourceAt(x, c.Param("upstream"))
	if err != nil {
		return err
	}
	if r.Method != http.MethodPost {
		return problem.New(problem.MethodNotAllowed, "this endpoint keeps no sessions; send each message as a POST").With("Allow", http.MethodPost)
	}
	body, err := s.Bodies.Read(r)
	if err != nil {
		return err
	}
	body = bytes.TrimPrefix(body, []byte("\uFEFF"))
	if jsontext.Value(body).Kind() == '[' && r.Header.Get(revisionHeader) < mcptool.Stateless {
		return s.serveBatch(c, x, source, body)
	}
	return s.serveMessage(c, x, source, body)
}

// serveMessage checks one JSON-RPC message, applies the caller's rate limit and hands the message to the SDK.
func (s *Server) serveMessage(c echo.Context, x *exchange.Exchange, source toolSource, body []byte) error {
	message, err := readEnvelope(body)
	c.Set(rpcIDKey, message.ID)
	if err != nil {
		return err
	}
	c.Request().Body = io.NopCloser(bytes.NewReader(body))
	limit := s.LimitReads
	if message.Method == methodCallTool && ticketToolNamed(message.Params.Name) == nil {
		limit = s.LimitSubmits
	}
	return limit(func(c echo.Context) error { return s.dispatch(c, x, source, message) })(c)
}

// readEnvelope refuses JSON that two parsers could read differently, such as an object that repeats a name.
func readEnvelope(body []byte) (message rpcEnvelope, err error) {
	err = jsonv2.Unmarshal(body, &message)
	_, wrongType := errors.AsType[*jsonv2.SemanticError](err)
	switch {
	case err == nil && boundedjson.Check(body, new(decodedBySDK)) != nil:
		return message, problem.New(problem.InvalidBody, "the message has too many values besides the arguments, or is nested too deeply")
	case err == nil:
		return message, nil
	case !wrongType:
		return rpcEnvelope{}, problem.New(problem.MalformedJSON, "the request is not valid JSON: %s", shorten.Bytes(strings.TrimPrefix(err.Error(), "jsontext: "), problem.MaxEcho))
	case jsontext.Value(body).Kind() == '[':
		return message, problem.New(problem.InvalidBody, "this revision has no batches; send one JSON-RPC message in each request")
	}
	return message, problem.New(problem.InvalidBody, "the request is not a JSON-RPC message: method and params.name must be strings, and params an object")
}

func (s *Server) dispatch(c echo.Context, x *exchange.Exchange, source toolSource, message rpcEnvelope) error {
	r := c.Request()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	switch client := r.Header.Get(sessionHeader); {
	case message.Method == "initialize":
		c.Response().Header().Set(sessionHeader, rand.Text())
	case client != "" && message.Method == methodCallTool:
		defer s.running.add(requestName{x.Caller.Name, client, string(message.ID)}, cancel, s.Gate.Now())()
	case client != "" && message.Method == "notifications/cancelled":
		s.running.cancel(requestName{x.Caller.Name, client, string(message.Params.RequestID)}, s.Gate.Now())
	}
	handler := s.plain
	if accept := strings.Join(r.Header.Values(echo.HeaderAccept), ","); message.Params.Meta.ProgressToken != nil && strings.Contains(accept, "text/event-stream") {
		handler = s.streaming
	}
	request := &post{x: x, source: source, header: r.Header, revision: r.Header.Get(revisionHeader), arrived: s.Gate.Now()}
	request.http = context.WithValue(ctx, postKey{}, request)
	sdkCtx := r.Context()
	if message.Method == methodCallTool {
		// The SDK writes nothing once its context has ended, but a client that only half-closed still reads. The call's
		// own wait ends with request.http.
		sdkCtx = context.WithoutCancel(sdkCtx)
	}
	r = r.Clone(context.WithValue(sdkCtx, postKey{}, request))
	r.Header.Set(echo.HeaderAccept, "application/json, text/event-stream") // the SDK requires both, even if it sends only JSON
	w := &sdkResponse{Response: c.Response(), post: request}
	handler.ServeHTTP(w, r)
	if !w.keptBack() {
		return nil
	}
	err := w.refusal()
	if errors.Is(err, errNoSuchMethod) && message.ID == nil && strings.HasPrefix(message.Method, "notifications/") {
		return c.NoContent(http.StatusAccepted) // a notification that is not known is ignored
	}
	return err
}

// sdkResponse keeps back the errors that the SDK writes as plain text, so that they can be sent as JSON-RPC errors.
type sdkResponse struct {
	*echo.Response
	post    *post
	refused int // the status of such an error
	reason  strings.Builder
}

func (w *sdkResponse) keptBack() bool {
	return w.refused != 0 || w.post.refusal.Load() != nil && !w.Committed
}

func (w *sdkResponse) WriteHeader(status int) {
	if status >= http.StatusBadRequest && strings.HasPrefix(w.Header().Get(echo.HeaderContentType), echo.MIMETextPlain) {
		w.refused = status
	}
	if !w.keptBack() {
		exchange.ExtendWriteDeadline(w.Response)
		w.Response.WriteHeader(status)
	}
}

func (w *sdkResponse) Write(p []byte) (int, error) {
	if w.keptBack() {
		return w.reason.Write(p)
	}
	exchange.ExtendWriteDeadline(w.Response) // a held call outlasts the server's write timeout
	return w.Response.Write(p)
}

func (w *sdkResponse) Flush() {
	if !w.keptBack() {
		w.Response.Flush()
	}
}

func (w *sdkResponse) refusal() error {
	reason := shorten.Bytes(strings.TrimSpace(w.reason.String()), problem.MaxEcho)
	switch {
	case w.refused == 0:
		return w.post.refusal.Load()
	case w.refused >= http.StatusInternalServerError:
		return problem.Unexpected(errors.New(reason))
	case w.refused == http.StatusUnsupportedMediaType:
		return problem.New(problem.UnsupportedMediaType, "%s", reason)
	case strings.HasPrefix(reason, "JSON RPC not handled"):
		return problem.New(problem.BadRequest, "this server does not have that method; it offers only tools").Because(errNoSuchMethod)
	}
	return problem.New(problem.InvalidBody, "%s", reason)
}

var (
	errNoSuchMethod   = errors.New("no such JSON-RPC method")
	errHeaderMismatch = errors.New("a header disagrees with the body")
)

// codeServerError is the JSON-RPC code of a refusal that the HTTP status explains, such as 401 or 429.
const codeServerError = -32000

// WriteError writes a failure as a JSON-RPC error. Its data has the code of the problem.
func WriteError(c echo.Context, f *problem.Error) error {
	status, code := f.Status(), int64(codeServerError)
	id, _ := c.Get(rpcIDKey).(jsontext.Value)
	if kind := id.Kind(); kind != '"' && kind != '0' {
		id = nil
	}
	switch {
	case errors.Is(f, errNoSuchMethod):
		if code = jsonrpc.CodeMethodNotFound; id != nil {
			status = http.StatusOK // older clients read only the status of any other response
		}
	case errors.Is(f, errHeaderMismatch):
		code = mcp.CodeHeaderMismatch
	case f.Code == problem.MalformedJSON:
		code = jsonrpc.CodeParseError
	case f.Code == problem.InvalidBody, f.Code == problem.BodyTooLarge, f.Code == problem.UnsupportedMediaType:
		code = jsonrpc.CodeInvalidRequest
	case f.Code == problem.Internal:
		code = jsonrpc.CodeInternalError
	}
	body, err := json.Marshal(map[string]any{
		"jsonrpc": "2.0", "id": id,
		"error": map[string]any{"code": code, "message": f.Detail, "data": map[string]string{"code": f.Code, "request_id": exchange.RequestID(c)}},
	})
	if err != nil {
		return err
	}
	exchange.SetErrorHeaders(c.Response().Header(), f)
	c.Response().Header().Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	return exchange.WriteError(c, status, append(body, '\n'))
}

// OnlyCallers refuses people. Each tool checks the scope that it needs.
func OnlyCallers(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if x := exchange.Of(c.Request().Context()); x.Caller.Name == "" {
			return x.NeedScope(policy.ScopeSubmit)
		}
		return next(c)
	}
}
