package mcp

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/internal/mcp/mcptool"
)

// decodeContent reads one block of a result. A block that clients would reject becomes text, so that the others still
// reach the model.
func decodeContent(block json.RawMessage) mcp.Content {
	var fields map[string]any
	_ = json.Unmarshal(block, &fields) // anything but an object has no type
	switch resource, _ := fields["resource"].(map[string]any); fields["type"] {
	case "image", "audio":
		padBase64(fields, "data")
	case "resource":
		padBase64(resource, "blob")
	case "text", "resource_link":
	default:
		fields = nil
	}
	var one mcp.CallToolResult
	if fields == nil || json.Unmarshal(mcptool.Encode(map[string]any{"content": []any{fields}}), &one) != nil {
		return &mcp.TextContent{Text: string(block)}
	}
	return one.Content[0]
}

var standardBase64 = strings.NewReplacer("-", "+", "_", "/", "=", "", " ", "", "\r", "", "\n", "")

// padBase64 rewrites a member in the one form of base64 that the SDK reads. Other clients also take it without padding,
// or in the alphabet for URLs.
func padBase64(object map[string]any, name string) {
	if text, ok := object[name].(string); ok {
		text = standardBase64.Replace(text)
		object[name] = text + "==="[:-len(text)&3]
	}
}

// fitResult converts what a client's revision does not allow. The client would reject the result of a call that was made.
func fitResult(result *mcp.CallToolResult, revision string) {
	for i, block := range result.Content {
		if _, isLink := block.(*mcp.ResourceLink); isLink && revision < mcptool.ResourceLinks {
			result.Content[i] = &mcp.TextContent{Text: string(mcptool.Encode(block))}
		}
	}
	value, unsplit := result.StructuredContent.(json.RawMessage)
	if !unsplit || value[0] == '{' || revision >= mcptool.Stateless {
		return
	}
	hasText := slices.ContainsFunc(result.Content, func(block mcp.Content) bool { _, ok := block.(*mcp.TextContent); return ok })
	if !hasText {
		result.Content = append(result.Content, &mcp.TextContent{Text: string(value)})
	}
	result.StructuredContent = map[string]any{mcptool.WrapperProperty: value}
}
