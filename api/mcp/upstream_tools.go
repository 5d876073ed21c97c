package mcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/approvals"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/boundedjson"
	"countersign/policy"
)

// serverTools is the toolSource of an upstream with protocol mcp.
type serverTools struct {
	list     toolcall.Lister
	upstream policy.Upstream
}

// tools passes on the server's list, without the tools that the rules always deny to this caller.
func (s serverTools) tools(ctx context.Context, x *exchange.Exchange) ([]*mcp.Tool, error) {
	if !x.APIKey.MayCall(s.upstream.Name, toolcall.Method) {
		return nil, nil
	}
	listed, err := s.fetch(ctx, x, "")
	if err != nil {
		return nil, err
	}
	var out []*mcp.Tool
	for _, t := range listed {
		if x.Config.AlwaysDenies(x.Caller, s.upstream.Name, t.Name) {
			continue
		}
		tool := mcptool.Offer(t.Definition, postOf(ctx).revision)
		if schema, ok := tool.OutputSchema.(json.RawMessage); ok {
			tool.OutputSchema = allowNotice(schema)
		}
		if mayRequireJustification(x.Config, s.upstream.Name) {
			tool.InputSchema = withJustification(tool.InputSchema)
		}
		out = append(out, tool)
	}
	return out, nil
}

func (s serverTools) fetch(ctx context.Context, x *exchange.Exchange, want string) ([]toolcall.Tool, error) {
	listed, err := s.list(ctx, s.upstream.Name, x.Caller.Name, want)
	if err == nil {
		return listed, nil
	}
	advice := "Try again later."
	if errors.Is(err, toolcall.ErrPermanent) {
		advice = "Retrying will not help. Ask an operator to run countersign doctor."
	}
	text := fmt.Sprintf("The tools of the MCP server %s cannot be listed: %v. %s", s.upstream.Name, err, advice)
	if want != "" {
		text = "This request sent nothing and opened no ticket. " + text
	}
	return nil, &jsonrpc.Error{Code: jsonrpc.CodeInternalError, Message: text}
}

// call binds the arguments to the tool's current definition. A tool that is always denied gets its denied ticket.
func (s serverTools) call(ctx context.Context, x *exchange.Exchange, name string, arguments json.RawMessage) (toolCall, error) {
	body, err := canonicalJSON(arguments)
	if err != nil {
		return toolCall{}, err
	}
	body, justification, err := takeJustification(body)
	if err != nil {
		return toolCall{}, err
	}
	if !toolcall.ValidName(name) {
		return toolCall{}, unknownTool(name)
	}
	listed, err := s.fetch(ctx, x, name)
	if err != nil {
		return toolCall{}, err
	}
	tool, found := toolcall.Find(listed, name)
	if !found {
		return toolCall{}, unknownTool(name)
	}
	if body, err = mcptool.WithoutNulls(tool.Definition, body); err != nil {
		return toolCall{}, err
	}
	return toolCall{
		upstream: s.upstream, call: toolcall.New(s.upstream.Name, name, tool.Digest, body), effect: effectOf(tool.Definition),
		justification: justification, definition: tool.Definition, formerHeaders: toolcall.New(s.upstream.Name, name, tool.ExactDigest, body).Headers,
	}, nil
}

const serverErrorText = "The call was sent and failed: the MCP server responded with an error."

// result passes on the tool's result. Anything else that the server sent becomes an error result. If that was a JSON-RPC
// error, GetError returns it.
func (serverTools) result(upstream policy.Upstream, t approvals.Ticket, r approvals.Result, offset int) *mcp.CallToolResult {
	var sent mcp.CallToolResult
	var other struct {
		Error      json.RawMessage
		ResultType string
	}
	var why string
	switch {
	case r.Status >= http.StatusMultipleChoices:
		why = fmt.Sprintf("The call was sent and failed: the MCP server responded with status %d.", r.Status)
	case r.Truncated:
		why = fmt.Sprintf("The call WAS made, so do not repeat it. Its ticket is %s. Only the first %d bytes of its result were kept.", t.State, len(r.Body))
		why += maxResponseText(upstream, r)
		if hasBinaryContent.Match(r.Body) { // a model can do nothing with a part of an image in base64
			return textResult(why, true)
		}
	case json.Unmarshal(r.Body, &other) == nil && other.Error != nil:
		why = serverErrorText
	case other.ResultType != "" && other.ResultType != "complete":
		why = "The call was sent and did not finish: the tool needs more input or runs as a task, which Countersign does not pass on. Do not retry."
	case decodeResult(r.Body, &sent) != nil:
		why = "The call WAS made, so do not repeat it. Its result is not a valid tool result, or is too complex."
	default:
		return cutText(t.ID, &sent, offset)
	}
	out := &mcp.CallToolResult{IsError: true}
	var failed struct{ Error *jsonrpc.Error }
	if json.Unmarshal(r.Body, &failed) == nil && failed.Error != nil && failed.Error.Code != 0 {
		out.SetError(failed.Error)
	}
	out.Content = append([]mcp.Content{&mcp.TextContent{Text: why}}, excerpt(t.ID, r.Body, offset)...)
	return out
}

// decodeResult keeps structuredContent as the server wrote it. Decoding it would round large numbers, and could take
// fifty times its size.
func decodeResult(body []byte, into *mcp.CallToolResult) error {
	var sent *struct {
		Content           []json.RawMessage
		StructuredContent json.RawMessage
		IsError           bool
		Meta              mcp.Meta `json:"_meta"`
	}
	// The blocks are decoded one by one, so they need a limit together.
	if err := errors.Join(boundedjson.Check(body, new(struct{ Content any })), boundedjson.Unmarshal(body, &sent)); err != nil {
		return err
	}
	if sent == nil {
		return errors.New("the result is null")
	}
	into.IsError, into.Meta = sent.IsError, sent.Meta
	for _, block := range sent.Content {
		into.Content = append(into.Content, decodeContent(block))
	}
	if sent.StructuredContent != nil && string(sent.StructuredContent) != "null" { // many servers write null for none
		into.StructuredContent = splitObject(sent.StructuredContent)
	}
	return nil
}

// splitObject returns an object as a map of its undecoded members, to which a notice can be added. It returns any other
// value as it is.
func splitObject(value json.RawMessage) any {
	var members map[string]json.RawMessage
	if boundedjson.Unmarshal(value, &members) != nil {
		return value
	}
	out := make(map[string]any, len(members))
	for name, member := range members {
		out[name] = member
	}
	return out
}

// cutText replaces text that is too long with an excerpt. Other content comes whole, with the first excerpt.
func cutText(ticketID string, sent *mcp.CallToolResult, offset int) *mcp.CallToolResult {
	delete(sent.Meta, mcp.MetaKeyServerInfo)
	out := &mcp.CallToolResult{Meta: sent.Meta, Content: append([]mcp.Content{}, sent.Content...), StructuredContent: sent.StructuredContent, IsError: sent.IsError}
	var texts []string
	var others []mcp.Content
	for _, c := range sent.Content {
		if text, ok := c.(*mcp.TextContent); ok {
			texts = append(texts, text.Text)
		} else {
			others = append(others, c)
		}
	}
	text := strings.Join(texts, "\n")
	if offset > 0 {
		return &mcp.CallToolResult{Content: excerpt(ticketID, []byte(text), offset), IsError: sent.IsError}
	}
	if len(text) > maxToolText {
		out.Content = append(excerpt(ticketID, []byte(text), 0), others...)
	}
	return out
}
