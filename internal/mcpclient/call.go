package mcpclient

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"countersign/egress"
	"countersign/internal/callcheck"
	"countersign/internal/request"
	"countersign/internal/toolcall"
)

// Result is the result of a tool call. The Body of a response is the tool's result, or {"error": ...} with the
// JSON-RPC error. With a status other than 2xx, it is the body that the server sent.
type Result struct {
	egress.Outcome
	// Failure says why a response with a 2xx status is not a success. Otherwise it is "". It never quotes the server.
	Failure string
}

// Call sends tools/call at most once. r has the arguments as its Body, and may have an IdempotencyKey, a Receipt and a
// connection. beforeSend is as for [egress.Executor.Do].
func (c *Catalog) Call(ctx context.Context, up egress.Upstream, tool toolcall.Tool, r egress.Request, beforeSend func(*http.Request) error) Result {
	s, arguments := c.session, json.RawMessage(r.Body)
	if !json.Valid(arguments) {
		return Result{Outcome: egress.Outcome{Kind: egress.NotSent, ErrorClass: egress.ErrorInvalid, Err: errors.New("the arguments are not JSON")}}
	}
	r = egress.Request{IdempotencyKey: r.IdempotencyKey, Receipt: r.Receipt, Over: r.Over}
	if s.version == statelessVersion {
		r.Headers = routingHeaders(tool, arguments)
	}
	got, reply := s.request(ctx, up, "tools/call", map[string]any{"name": tool.Name, "arguments": arguments}, r, beforeSend)
	got.Stream, got.Headers = nil, withoutSession(got.Headers)
	switch {
	case got.Kind != egress.Answered:
		return Result{Outcome: got}
	case !got.Success:
		if got.Status == http.StatusNotFound || got.Status == http.StatusBadRequest {
			s.rejected.Store(true) // the next call opens a new session; this one is not repeated
		}
		if reply != nil && got.ErrorClass == egress.ErrorIncomplete { // this client ended the exchange
			got.Truncated, got.ErrorClass, got.Err = false, "", nil
		}
		return Result{Outcome: got}
	case reply == nil: // the status says only that the server accepted the request
		return Result{Outcome: egress.Outcome{
			Kind: egress.Unknown, ErrorClass: egress.ErrorIncomplete, Duration: got.Duration,
			Err: errors.Join(errors.New("the response has no readable result of the tool"), got.Err),
		}}
	}
	return resultOf(got, *reply, up.MaxResponseBytes)
}

func withoutSession(headers []egress.Header) (out []egress.Header) {
	for _, h := range headers {
		if !strings.EqualFold(h.Name, sessionHeader) {
			out = append(out, h)
		}
	}
	return out
}

// resultOf replaces the transport's body with the tool's result, and keeps at most limit bytes of it.
func resultOf(got egress.Outcome, reply message, limit int64) Result {
	body, failure := []byte(reply.Result), failureOf(reply)
	if reply.Error != nil {
		body = encode(map[string]json.RawMessage{"error": reply.Error})
	}
	out := egress.Outcome{
		Kind: egress.Answered, Status: got.Status, Success: failure == "", Scrubbed: got.Scrubbed, Duration: got.Duration,
		Headers: []egress.Header{{Name: "Content-Type", Value: "application/json"}},
	}
	if int64(len(body)) > limit {
		body, out.Truncated = body[:limit], true
		out.ErrorClass, out.Err = egress.ErrorTooLarge, fmt.Errorf("the tool's result is larger than %d bytes", limit)
	}
	out.Body, out.Size, out.Digest = body, int64(len(body)), egress.ContentDigest(body)
	return Result{Outcome: out, Failure: failure}
}

func failureOf(reply message) string {
	var result *struct {
		IsError    bool
		ResultType string
	}
	switch {
	case reply.Error != nil:
		return fmt.Sprintf("the MCP server responded with JSON-RPC error %d", reply.errorCode())
	case json.Unmarshal(reply.Result, &result) != nil || result == nil:
		return "the MCP server's result is not a tool result"
	case result.IsError:
		return "the tool reported an error"
	case result.ResultType != "" && result.ResultType != "complete":
		return "the tool asked for more input or started a task, which Countersign does not pass on"
	}
	return ""
}

// routingHeaders returns the headers that repeat the tool's name, and the arguments that its schema marks with
// x-mcp-header. The stateless revision requires them.
func routingHeaders(tool toolcall.Tool, arguments []byte) []egress.Header {
	out := []egress.Header{{Name: "Mcp-Name", Value: headerText(tool.Name)}}
	const mark = "x-mcp-header"
	if !strings.Contains(string(tool.Definition), mark) {
		return out
	}
	var walk func(schema, values request.Value)
	walk = func(schema, values request.Value) {
		properties := schema.Get("properties")
		names, _ := properties.Names() // a schema without properties marks nothing
		for _, name := range names {
			value, header := values.Get(name), properties.At(name, mark)
			switch kind := value.Kind(); {
			case kind == request.Object:
				walk(properties.Get(name), value)
			case header.Kind() == request.String && value.Err() == nil && kind != request.List && kind != request.Null:
				out = append(out, egress.Header{Name: "Mcp-Param-" + header.Text(), Value: headerText(value.Text())})
			}
		}
	}
	walk(request.ParseJSON(tool.Definition).Get("inputSchema"), request.ParseJSON(arguments))
	return out
}

// headerText encodes a value that a header cannot carry as it is.
func headerText(text string) string {
	const prefix = "=?base64?"
	if callcheck.PlainValue(text) && text == strings.TrimSpace(text) && !strings.HasPrefix(text, prefix) {
		return text
	}
	return prefix + base64.StdEncoding.EncodeToString([]byte(text)) + "?="
}
