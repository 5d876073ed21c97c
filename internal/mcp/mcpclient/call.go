package mcpclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"countersign/internal/egress"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/mcp/toolcall"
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
	r = egress.Request{IdempotencyKey: r.IdempotencyKey, KeyHeader: r.KeyHeader, Receipt: r.Receipt, Over: r.Over}
	if s.version == mcptool.Stateless {
		r.Headers = routingHeaders(tool, arguments)
	}
	got, read := s.request(ctx, up, "tools/call", map[string]any{"name": tool.Name, "arguments": arguments}, r, beforeSend)
	reply := read.reply
	got.Stream, got.Headers = nil, withoutSession(got.Headers)
	switch {
	case got.Kind != egress.Answered:
		return Result{Outcome: got}
	case !got.Success:
		if got.Status == http.StatusNotFound || got.Status <= http.StatusBadRequest { // or a redirect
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

// withoutSession removes the headers that say where the session is.
func withoutSession(headers []egress.Header) (out []egress.Header) {
	for _, h := range headers {
		if !strings.EqualFold(h.Name, sessionHeader) && !strings.EqualFold(h.Name, "Location") {
			out = append(out, h)
		}
	}
	return out
}

// resultOf replaces the transport's body with the tool's result, and keeps at most limit bytes of it.
func resultOf(got egress.Outcome, reply message, limit int64) Result {
	body, failure := []byte(reply.Result), failureOf(reply)
	if reply.Error != nil {
		body = mcptool.Encode(map[string]json.RawMessage{"error": reply.Error})
	}
	out := egress.Outcome{
		Kind: egress.Answered, Status: got.Status, Success: failure == "", Scrubbed: got.Scrubbed, Duration: got.Duration,
		Headers: []egress.Header{{Name: "Content-Type", Value: "application/json"}}, AllHeaders: got.AllHeaders,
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
		return fmt.Sprintf("the MCP server responded with JSON-RPC error %d", reply.rpcError().Code)
	case json.Unmarshal(reply.Result, &result) != nil || result == nil:
		return "the MCP server's result is not a tool result"
	case result.IsError:
		return "the tool reported an error"
	case result.ResultType != "" && result.ResultType != "complete":
		return "the tool asked for more input or started a task, which Countersign does not pass on"
	}
	return ""
}

// routingHeaders returns the headers that repeat the tool's name and some of its arguments. The stateless revision
// requires them.
func routingHeaders(tool toolcall.Tool, arguments []byte) []egress.Header {
	out := []egress.Header{{Name: "Mcp-Name", Value: mcptool.HeaderText(tool.Name)}}
	for name, value := range mcptool.ParamHeaders(tool.Definition, arguments) {
		out = append(out, egress.Header{Name: name, Value: value})
	}
	return out
}
