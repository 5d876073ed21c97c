package mcp

import (
	"context"
	"encoding/json"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// toolSource supplies the tools of one MCP endpoint. It only translates: the endpoint submits, holds and reports every
// call in the same way.
type toolSource interface {
	// tools lists the tools that the caller may use.
	tools(ctx context.Context, x *exchange.Exchange) ([]*mcp.Tool, error)
	// call turns a tool's arguments, a JSON object, into a checked call. A *jsonrpc.Error is sent as it is. Any other
	// error becomes a result which says that the call was not made.
	call(ctx context.Context, x *exchange.Exchange, name string, arguments json.RawMessage) (toolCall, error)
	// result turns the upstream's response into a tool result, starting at a byte offset.
	result(upstream policy.Upstream, t approvals.Ticket, r approvals.Result, offset int) *mcp.CallToolResult
}

// toolCall is a call that is ready to be submitted.
type toolCall struct {
	upstream      policy.Upstream
	call          approvals.Call
	justification string
	// key is the idempotency key among the arguments, or "".
	key string
	// effect is what the tool's annotations say.
	effect repeat.Effect
	// definition is that of an MCP server's tool, or nil.
	definition json.RawMessage
	// formerHeaders is as in [gate.SubmitParams].
	formerHeaders []approvals.Header
}

// sourceAt returns the tools served at /mcp/<name>, or at /mcp if name is "".
func (s *Server) sourceAt(x *exchange.Exchange, name string) (toolSource, error) {
	if name == "" {
		return httpTools{s.Gate}, nil
	}
	upstream, _ := x.Config.Upstream(name)
	if upstream.Protocol != policy.ProtocolMCP || !x.Config.MayUse(x.Caller, name) || s.ListTools == nil {
		return nil, problem.New(problem.NotFound, "this caller has no MCP server of that name; HTTP upstreams are at /mcp")
	}
	return s.sourceOf(upstream), nil
}

// sourceOf returns the source that can read an upstream's responses.
func (s *Server) sourceOf(upstream policy.Upstream) toolSource {
	if upstream.Protocol == policy.ProtocolMCP {
		return serverTools{list: s.ListTools, upstream: upstream}
	}
	return httpTools{s.Gate}
}
