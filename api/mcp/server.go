package mcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/shorten"
	"countersign/policy"
)

const (
	methodCallTool = "tools/call"
	// instructionsTimeout is how long a client's handshake waits for an MCP server. Some hosts give a server 10 s to start.
	instructionsTimeout = 6 * time.Second
)

// instructions is what hosts tell their model about this server.
const instructions = "Countersign is a gate in front of privileged APIs. Some calls need the approval of people, which can take minutes or hours. " +
	"Give a justification where a tool takes one. If a result says that the call has NOT been made, do not report it as done. " +
	"Use wait_for_ticket to get its outcome. You cannot approve a call."

// Config holds the dependencies of a Server. api.Config documents those of the same name.
type Config struct {
	Gate             *gate.Gate
	Bodies           exchange.Bodies
	Policy           func() *policy.Config
	ListTools        toolcall.Lister
	ToolInstructions func(ctx context.Context, upstream, caller string) string
	MaxBody          int64
	Version          string
	// LimitSubmits applies the caller's rate limit to a tool call, and LimitReads to any other message.
	LimitReads, LimitSubmits echo.MiddlewareFunc
}

// Server serves all MCP endpoints with one stateless SDK server. The tools depend on the caller and on the current
// configuration, so a middleware serves them and none is registered with the SDK.
type Server struct {
	Config
	// plain responds with JSON. streaming responds with events, for a client that asks for progress.
	plain, streaming http.Handler
	running          runningCalls
}

// New returns a Server.
func New(c Config) *Server {
	s := &Server{Config: c}
	server := mcp.NewServer(&mcp.Implementation{Name: "countersign", Title: "Countersign", Version: cmp.Or(c.Version, "unknown")}, &mcp.ServerOptions{
		Instructions: instructions,
		Capabilities: &mcp.ServerCapabilities{Tools: &mcp.ToolCapabilities{}, Extensions: map[string]any{tasksExtension: struct{}{}}},
	})
	s.addTaskMethods(server)
	server.AddReceivingMiddleware(s.serveMethods)
	handler := func(plain bool) http.Handler {
		return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{
			Stateless: true, JSONResponse: plain, MaxRequestBodyBytes: c.MaxBody,
			DisableLocalhostProtection: true, // it would refuse a reverse proxy on the same host; checkOrigin replaces it
		})
	}
	s.plain, s.streaming = handler(true), handler(false)
	return s
}

// serveMethods handles tools/list and tools/call, and leaves other methods to the SDK. It runs in a goroutine of the
// SDK, which the HTTP handler waits for, so it recovers panics itself.
func (s *Server) serveMethods(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, request mcp.Request) (result mcp.Result, err error) {
		r := postOf(ctx)
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
			if err != nil {
				result, err = nil, s.rpcError(ctx, r.x, err)
			}
		}()
		switch request := request.(type) {
		case *mcp.ListToolsRequest:
			return s.listTools(ctx, r)
		case *mcp.CallToolRequest:
			ctx, cancel := context.WithCancel(exchange.With(ctx, r.x))
			defer cancel()
			defer context.AfterFunc(r.http, cancel)() //nolint:contextcheck // it ends with the HTTP request
			return s.callTool(ctx, r, request)
		}
		if feature, _, _ := strings.Cut(method, "/"); feature == "prompts" || feature == "resources" || feature == "logging" {
			// The SDK would answer these, although the server does not declare them.
			return nil, &jsonrpc.Error{Code: jsonrpc.CodeMethodNotFound, Message: "this server offers only tools"}
		}
		result, err = next(ctx, method, request)
		if err == nil {
			s.addInstructions(r, result) //nolint:contextcheck // it ends with the HTTP request
		}
		return result, err
	}
}

// addInstructions adds an MCP server's instructions to ours, in the result of initialize or server/discover.
func (s *Server) addInstructions(r *post, result mcp.Result) {
	source, isServer := r.source.(serverTools)
	if !isServer || s.ToolInstructions == nil || !r.x.APIKey.MayCall(source.upstream.Name, toolcall.Method) {
		return
	}
	var text *string
	switch result := result.(type) {
	case *mcp.InitializeResult:
		text = &result.Instructions
	case *mcp.DiscoverResult:
		text, result.CacheScope = &result.Instructions, "private"
	default:
		return
	}
	ctx, cancel := context.WithTimeout(r.http, instructionsTimeout)
	defer cancel()
	if theirs := s.ToolInstructions(ctx, source.upstream.Name, r.x.Caller.Name); theirs != "" {
		*text += "\n\nInstructions of the MCP server " + source.upstream.Name + ":\n" + theirs
	}
}

func (s *Server) listTools(ctx context.Context, r *post) (*mcp.ListToolsResult, error) {
	offered, err := r.source.tools(ctx, r.x)
	if err != nil {
		return nil, err
	}
	tools := append([]*mcp.Tool{}, offered...)
	for _, t := range ticketTools {
		if r.x.APIKey.May(t.scope) {
			tools = append(tools, t.Tool)
		}
	}
	return &mcp.ListToolsResult{Tools: slices.Clip(tools), Cacheable: mcp.Cacheable{CacheScope: "private"}}, nil
}

// rpcError converts an error to a JSON-RPC error that does not reveal its cause.
func (s *Server) rpcError(ctx context.Context, x *exchange.Exchange, err error) error {
	if rpc, ok := errors.AsType[*jsonrpc.Error](err); ok {
		return rpc
	}
	f := s.noteFailure(ctx, x, err)
	if status := f.Status(); status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		return &jsonrpc.Error{Code: jsonrpc.CodeInternalError, Message: f.Detail}
	}
	return invalidParams("%s", f.Detail)
}

// noteFailure classifies an error. It logs a fault of the server, which the request's status 200 would hide.
func (s *Server) noteFailure(ctx context.Context, x *exchange.Exchange, err error) *problem.Error {
	f := problem.Of(err)
	x.Code = f.Code
	if f.Cause != nil && ctx.Err() == nil && f.Status() >= http.StatusInternalServerError {
		s.Gate.Log.ErrorContext(ctx, "an MCP request failed", slog.String("caller", x.Caller.Name), slog.String("ticket_id", x.Ticket), slog.Any("error", f.Cause))
	}
	return f
}

func invalidParams(format string, args ...any) error {
	return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: shorten.Bytes(fmt.Sprintf(format, args...), 4*problem.MaxEcho)}
}

func unknownTool(name string) error {
	return invalidParams("unknown tool %s; tools/list has the tools that this caller may use", problem.Quote(name))
}
