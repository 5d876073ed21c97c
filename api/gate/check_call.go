package gate

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/callcheck"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// CallFields describe a call as POST /v1/tickets does.
type CallFields struct {
	Upstream, Method, Path string
	Query                  url.Values
	Headers                map[string]string
	// At most one of Body and BodyBase64 may be set.
	Body       json.RawMessage
	BodyBase64 *string
}

// BuildCall turns the fields of a submit into a call. It refuses a call that the caller may not make or that cannot be sent.
func (g *Gate) BuildCall(config *policy.Config, caller policy.Caller, body CallFields) (approvals.Call, error) {
	method := strings.ToUpper(body.Method)
	upstream, err := UpstreamOf(config, caller, body.Upstream, method)
	if err != nil {
		return approvals.Call{}, err
	}
	call := approvals.Call{Upstream: upstream.Name, Method: method, Path: body.Path, Query: rawQuery(body.Query)}
	var items []problem.Item
	call.Headers, items = headersOf(body.Headers)
	items = append(items, setBody(&call, body)...)
	slices.SortFunc(call.Headers, compareHeaders)
	return call, g.CheckSendable(upstream, call, items, body.Headers)
}

func compareHeaders(a, b approvals.Header) int { return strings.Compare(a.Name, b.Name) }

// CheckSendable refuses a call that cannot be sent as it is. The error lists the items already
// found, then those found here. Written has the header names as the caller spelled them.
func (g *Gate) CheckSendable(upstream policy.Upstream, call approvals.Call, items []problem.Item, written map[string]string) error {
	if why := callcheck.Unsupported(upstream.Preset, call); why != "" {
		return problem.Unsupported(why)
	}
	if limit := upstream.MaxBody; limit > 0 && int64(len(call.Body)) > limit {
		items = append(items, problem.At("#/body", fmt.Errorf("is larger than the upstream's max_body, which is %d bytes", limit)))
	}
	for _, p := range callcheck.Call(call, upstream.Allowlist()) {
		if len(items) >= problem.MaxItems {
			break
		}
		pointer := "#/" + string(p.Part)
		if p.Header != "" {
			pointer = problem.HeaderPointer + problem.EscapePointer(asWritten(p.Header, written))
		}
		items = append(items, problem.At(pointer, p.Err))
	}
	if len(items) == 0 {
		if err := g.CheckCall(upstream.Allowlist().HookPath(call.Path), call.Query, call.Headers); err != nil {
			items = append(items, problem.At("#", err))
		}
	}
	if len(items) > 0 {
		return problem.List(problem.CallInvalid, items[:min(len(items), problem.MaxItems)])
	}
	return nil
}

func asWritten(canonical string, written map[string]string) string {
	for name := range written {
		if strings.EqualFold(name, canonical) {
			return name
		}
	}
	return canonical
}

// UpstreamOf returns the same error for an upstream that the caller may not use and one that
// does not exist, so that callers cannot discover the names of upstreams.
func UpstreamOf(config *policy.Config, caller policy.Caller, name, method string) (policy.Upstream, error) {
	upstream, exists := config.Upstream(name)
	if !exists || !config.MayUse(caller, name) {
		allowed := slices.Sorted(slices.Values(caller.Upstreams))
		f := problem.List(problem.UpstreamNotAllowed, []problem.Item{{
			Pointer: "#/upstream", Detail: "this caller has no access to an upstream of that name",
		}})
		f.Detail, f.Allowed = "this caller may use: "+plural.Names(allowed, maxNames), allowed
		return policy.Upstream{}, f
	}
	if upstream.Protocol == policy.ProtocolMCP { // raw JSON-RPC would bypass the rules for tools
		f := problem.List(problem.UpstreamNotAllowed, []problem.Item{{Pointer: "#/upstream", Detail: "this upstream is an MCP server"}})
		f.Detail = "this upstream is an MCP server; connect an MCP client to /mcp/" + name
		return policy.Upstream{}, f
	}
	if !slices.Contains(upstream.Methods, method) {
		f := problem.List(problem.UpstreamMethod, []problem.Item{{
			Pointer: "#/method", Detail: "this upstream allows only: " + plural.Names(upstream.Methods, maxNames),
		}})
		f.Allowed = upstream.Methods
		return policy.Upstream{}, f
	}
	return upstream, nil
}

// rawQuery encodes parameters deterministically: sorted by name, values in their given order, a space as %20.
func rawQuery(query url.Values) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(query)) {
		for _, value := range query[name] {
			if b.Len() > 0 {
				b.WriteByte('&')
			}
			b.WriteString(escape(name) + "=" + escape(value))
		}
	}
	return b.String()
}

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// setBody sets the body of the call from body or body_base64.
func setBody(call *approvals.Call, body CallFields) []problem.Item {
	asJSON := len(body.Body) > 0 && string(body.Body) != "null"
	switch {
	case asJSON && body.BodyBase64 != nil:
		return []problem.Item{{Pointer: "#/body_base64", Detail: "give body or body_base64, not both"}}
	case asJSON:
		callcheck.SetJSONBody(call, body.Body)
	case body.BodyBase64 != nil:
		raw, err := base64.StdEncoding.Strict().DecodeString(*body.BodyBase64)
		if err != nil || strings.ContainsAny(*body.BodyBase64, "\r\n") {
			return []problem.Item{{Pointer: "#/body_base64", Detail: "must be standard base64 with padding"}}
		}
		call.Body = raw
	}
	return nil
}

// headersOf returns the headers of a submit under their canonical names, and reports names that differ only in case.
func headersOf(written map[string]string) (out []approvals.Header, items []problem.Item) {
	seen := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(written)) {
		canonical := http.CanonicalHeaderKey(name)
		if seen[canonical] {
			items = append(items, problem.At(problem.HeaderPointer+problem.EscapePointer(name), errors.New("is given more than once")))
			continue
		}
		seen[canonical] = true
		out = append(out, approvals.Header{Name: canonical, Value: written[name]})
	}
	return out, items
}

// checkUpstreamKey refuses a call whose idempotency header is a ticket id that is not the caller's. A call is sent with
// its ticket id as the default Idempotency-Key, and all callers share one account at the upstream. The upstream would
// skip the other caller's call and replay this one's response. A caller may use the id of its own ticket to avoid a
// duplicate. No caller may use a derived key, because all callers share the unique values.
func (g *Gate) checkUpstreamKey(ctx context.Context, c *Client, call approvals.Call) error {
	upstream, _ := c.Config.Upstream(call.Upstream)
	for _, h := range call.Headers {
		if !approvals.IsKeyHeader(h.Name, upstream.KeyHeader) {
			continue
		}
		id := strings.Trim(h.Value, `"`)
		if approvals.IsDerivedKey(id) {
			return problem.List(problem.CallInvalid, []problem.Item{{
				Pointer: problem.HeaderPointer + h.Name, Detail: "has the form of the keys that Countersign derives under unique; use another key",
			}})
		}
		if !approvals.ValidTicketID(id) {
			continue
		}
		_, _, err := g.Store.Version(ctx, tickets.Ref{ID: id, Caller: c.Caller.Name})
		switch {
		case approvals.ErrorCode(err) == approvals.CodeNotFound:
			return problem.List(problem.CallInvalid, []problem.Item{{
				Pointer: problem.HeaderPointer + h.Name, Detail: "is a ticket id that is not yours; use another key",
			}})
		case err != nil:
			return fmt.Errorf("read ticket %s: %w", id, err)
		}
	}
	return nil
}

// maxNames is how many upstreams or methods an error lists.
const maxNames = 100
