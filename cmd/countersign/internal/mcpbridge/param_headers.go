package mcpbridge

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/internal/mcp/mcptool"
	"countersign/internal/text/boundedjson"
)

// Over HTTP, a tool call repeats some arguments as Mcp-Param-* headers. The tool's definition says which. A host that
// speaks stdio sends none, so the bridge adds them.

type callParams struct {
	Name      string
	Arguments json.RawMessage
	Meta      json.RawMessage `json:"_meta"`
}

// send forwards a request. If the server refuses its headers, nothing was submitted: it lists the tools and tries again.
func (b *bridge) send(ctx context.Context, request *jsonrpc.Request) (*jsonrpc.Response, error) {
	response, err := b.forward(ctx, request)
	var call callParams
	refusal, refused := errors.AsType[*serverError](err)
	if !refused || refusal.wire.Code != mcp.CodeHeaderMismatch || request.Method != "tools/call" || json.Unmarshal(request.Params, &call) != nil {
		return response, err
	}
	list := &jsonrpc.Request{ID: request.ID, Method: "tools/list", Params: mcptool.Encode(map[string]any{"_meta": call.Meta})}
	if _, listErr := b.forward(ctx, list); listErr != nil {
		return nil, err
	}
	return b.forward(ctx, request)
}

func (b *bridge) noteTools(request *jsonrpc.Request, response *jsonrpc.Response) {
	var list struct{ Tools []json.RawMessage }
	if request.Method != "tools/list" || boundedjson.Unmarshal(response.Result, &list) != nil {
		return
	}
	tools := make(map[string]json.RawMessage)
	for _, definition := range list.Tools {
		var tool struct{ Name string }
		if json.Unmarshal(definition, &tool) == nil {
			tools[tool.Name] = definition
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tools = tools
}

func (b *bridge) paramHeaders(request *jsonrpc.Request) map[string]string {
	var call callParams
	if request.Method != "tools/call" || json.Unmarshal(request.Params, &call) != nil {
		return nil
	}
	b.mu.Lock()
	definition := b.tools[call.Name]
	b.mu.Unlock()
	return mcptool.ParamHeaders(definition, call.Arguments)
}
