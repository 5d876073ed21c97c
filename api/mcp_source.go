package api

import (
	"context"
	"encoding/json"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/approvals"
	"countersign/internal/problem"
	"countersign/policy"
)

// toolSource supplies the tools of one MCP endpoint. It only translates: the endpoint submits, holds and reports every
// call in the same way.
type toolSource interface {
	// tools lists the tools that the caller may use.
	tools(ctx context.Context, x *exchange) ([]*mcp.Tool, error)
	// call turns a tool's arguments, a JSON object, into a checked call. A *jsonrpc.Error is sent as it is. Any other
	// error becomes a result which says that the call was not made.
	call(ctx context.Context, x *exchange, name string, arguments json.RawMessage) (toolCall, error)
	// result turns the upstream's response into a tool result, starting at a byte offset. After a direct send, only
	// the ticket's ID, call and plan are current.
	result(upstream policy.Upstream, t approvals.Ticket, r approvals.Result, offset int) *mcp.CallToolResult
}

// toolCall is a call that is ready to be submitted.
type toolCall struct {
	upstream      policy.Upstream
	call          approvals.Call
	justification string
}

// sourceAt returns the tools served at /mcp/<name>, or at /mcp if name is "".
func (o operations) sourceAt(x *exchange, name string) (toolSource, error) {
	if name == "" {
		return httpTools{o}, nil
	}
	upstream, _ := x.Config.Upstream(name)
	if upstream.Protocol != policy.ProtocolMCP || !x.Config.MayUse(x.Caller, name) || o.listTools == nil {
		return nil, problem.New(problem.NotFound, "this caller has no MCP server of that name; HTTP upstreams are at /mcp")
	}
	return o.sourceOf(upstream), nil
}

// sourceOf returns the source that can read an upstream's responses.
func (o operations) sourceOf(upstream policy.Upstream) toolSource {
	if upstream.Protocol == policy.ProtocolMCP {
		return serverTools{list: o.listTools, upstream: upstream}
	}
	return httpTools{o}
}
