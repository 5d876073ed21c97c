package mcp

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/approvals/story"
	"countersign/internal/call/callcheck"
	"countersign/internal/openapi/openapitool"
	"countersign/policy"
)

const (
	requestToolSuffix = "_request"
	approvalHint      = "The call may need the approval of people; the result says whether it was made."
)

// httpTools offers the HTTP upstreams that have the setting mcp.
type httpTools struct{ gate *gate.Gate }

// offeredUpstreams returns the caller's upstreams that have tools.
func offeredUpstreams(x *exchange.Exchange) []policy.Upstream {
	var out []policy.Upstream
	for _, name := range x.Caller.Upstreams {
		if upstream, known := x.Config.Upstream(name); known && upstream.MCP != nil {
			out = append(out, upstream)
		}
	}
	return out
}

func (httpTools) tools(_ context.Context, x *exchange.Exchange) ([]*mcp.Tool, error) {
	if !x.APIKey.May(policy.ScopeSubmit) {
		return nil, nil
	}
	var out []*mcp.Tool
	for _, upstream := range offeredUpstreams(x) {
		methods := slices.DeleteFunc(slices.Clone(upstream.Methods), func(method string) bool { return !x.APIKey.MayCall(upstream.Name, method) })
		if upstream.MCP.Tools() == nil && len(methods) > 0 {
			out = append(out, requestTool(upstream.Name, methods))
		}
		for _, t := range upstream.MCP.Tools() {
			if slices.Contains(methods, t.Method) {
				out = append(out, typedTool(t))
			}
		}
	}
	return out, nil
}

func requestTool(upstream string, methods []string) *mcp.Tool {
	writes := slices.ContainsFunc(methods, func(method string) bool { return !httpmethod.Reads(method) })
	return &mcp.Tool{
		Name: upstream + requestToolSuffix, Annotations: &mcp.ToolAnnotations{ReadOnlyHint: !writes},
		Description: fmt.Sprintf("Send an HTTP request to the %s API. Countersign adds the credentials. %s", upstream, approvalHint),
		InputSchema: objectSchema(map[string]any{
			"method":        map[string]any{"type": "string", "enum": methods},
			"path":          property("string", "The path below the API's base URL, such as /customers/42."),
			"query":         property("object", "The query parameters. A value is a string, a number, a boolean, or a list of them."),
			"body":          map[string]any{"description": "The request body, as a JSON value."},
			"content_type":  property("string", "The body's media type, if it is not application/json. The body is then a string."),
			"justification": property("string", openapitool.JustificationHelp),
			"idempotency_key": property("string", "Leave this out unless a result asks for it. Calls with the same key are one call, "+
				"and identical calls with different keys are separate calls."),
		}, "method", "path"),
	}
}

func typedTool(t *openapitool.Tool) *mcp.Tool {
	return &mcp.Tool{
		Name: t.Name, InputSchema: t.InputSchema, Annotations: &mcp.ToolAnnotations{ReadOnlyHint: httpmethod.Reads(t.Method)},
		Description: strings.TrimSpace(fmt.Sprintf("%s\n\nSends %s %s. %s", t.Description, t.Method, t.Path, approvalHint)),
	}
}

func objectSchema(properties map[string]any, required ...string) map[string]any {
	return map[string]any{"type": "object", "properties": properties, "required": required, "additionalProperties": false}
}

func property(kind, description string) map[string]any {
	return map[string]any{"type": kind, "description": description}
}

func (h httpTools) call(_ context.Context, x *exchange.Exchange, name string, arguments json.RawMessage) (toolCall, error) {
	upstream, typed, found := findHTTPTool(x, name)
	if !found {
		return toolCall{}, unknownTool(name)
	}
	arguments, err := canonicalJSON(arguments)
	if err != nil {
		return toolCall{}, err
	}
	var submit toolSubmit
	if typed != nil {
		submit, err = typedSubmit(typed, arguments)
	} else {
		submit, err = requestSubmit(arguments)
	}
	if err != nil {
		return toolCall{}, err
	}
	submit.Upstream = upstream.Name
	call, err := h.gate.BuildCall(x.Config, x.Caller, submit.CallFields)
	return toolCall{upstream: upstream, call: call, justification: submit.justification, key: submit.key}, err
}

// findHTTPTool returns a tool's upstream, and its operation if it is a typed tool.
func findHTTPTool(x *exchange.Exchange, name string) (upstream policy.Upstream, typed *openapitool.Tool, found bool) {
	for _, upstream := range offeredUpstreams(x) {
		tools := upstream.MCP.Tools()
		if tools == nil && name == upstream.Name+requestToolSuffix {
			return upstream, nil, true
		}
		if i := slices.IndexFunc(tools, func(t *openapitool.Tool) bool { return t.Name == name }); i >= 0 {
			return upstream, tools[i], true
		}
	}
	return policy.Upstream{}, nil, false
}

// toolSubmit is a call as the arguments of a tool describe it.
type toolSubmit struct {
	gate.CallFields
	justification, key string
}

func typedSubmit(t *openapitool.Tool, arguments []byte) (toolSubmit, error) {
	r, err := t.Request(arguments)
	if err != nil {
		return toolSubmit{}, invalidArguments(err.Error())
	}
	submit := toolSubmit{gate.CallFields{Method: t.Method, Path: r.Path, Query: r.Query, Headers: r.Headers}, r.Justification, ""}
	if r.Body != nil {
		submit.BodyBase64 = new(base64.StdEncoding.EncodeToString(r.Body))
	}
	return submit, nil
}

// requestSubmit reads the arguments of <name>_request.
func requestSubmit(arguments []byte) (toolSubmit, error) {
	var a struct {
		Method        string         `json:"method"`
		Path          string         `json:"path"`
		Query         jsontext.Value `json:"query"`
		Body          jsontext.Value `json:"body"`
		ContentType   string         `json:"content_type"`
		Justification string         `json:"justification"`
		Key           string         `json:"idempotency_key"`
	}
	if err := decodeArguments(arguments, &a); err != nil {
		return toolSubmit{}, err
	}
	if a.Method == "" || a.Path == "" {
		return toolSubmit{}, invalidArguments("method and path are required")
	}
	path, inPath, _ := strings.Cut(a.Path, "?")
	query, err := queryArgument(inPath, a.Query)
	if err != nil {
		return toolSubmit{}, err
	}
	submit := toolSubmit{gate.CallFields{Method: a.Method, Path: path, Query: query, Body: bodyArgument(a.Body, a.ContentType)}, a.Justification, a.Key}
	if a.ContentType != "" && submit.Body != nil {
		submit.Headers = map[string]string{"Content-Type": a.ContentType}
	}
	return submit, nil
}

// queryArgument merges a query that is written in the path with the argument, an object or a query string.
func queryArgument(inPath string, argument jsontext.Value) (url.Values, error) {
	if len(inPath)+len(argument) > len(`\u0000`)*approvals.MaxQuery {
		return nil, invalidArguments("query is too long")
	}
	var object map[string]json.RawMessage
	if text, isString := jsonString(argument); isString {
		inPath += "&" + strings.TrimPrefix(text, "?")
	} else if len(argument) > 0 && json.Unmarshal(argument, &object) != nil {
		return nil, invalidArguments("query must be an object")
	}
	query, err := url.ParseQuery(inPath)
	if err != nil {
		return nil, invalidArguments("the query string is malformed; give query as an object")
	}
	for name, value := range object {
		var items []json.RawMessage
		if json.Unmarshal(value, &items) != nil {
			items = []json.RawMessage{value}
		}
		for _, item := range items {
			switch text, isString := jsonString(item); {
			case isString:
				query.Add(name, text)
			case strings.ContainsRune("{[n", rune(item[0])):
				return nil, invalidArguments("the query parameter " + problem.Quote(name) + " must be a string, a number, a boolean, or a list of them")
			default:
				query.Add(name, string(item))
			}
		}
	}
	return query, nil
}

// bodyArgument returns the body as a JSON value. Models often write a JSON object into a string, or "" for no body.
func bodyArgument(body jsontext.Value, contentType string) json.RawMessage {
	text, isString := jsonString(body)
	if len(body) == 0 || body.Kind() == 'n' || isString && text == "" {
		return nil
	}
	media := callcheck.MediaType([]approvals.Header{{Name: "Content-Type", Value: cmp.Or(contentType, "application/json")}})
	if kind := jsontext.Value(text).Kind(); callcheck.IsJSON(media) && (kind == '{' || kind == '[') {
		if inner, err := canonicalJSON([]byte(text)); err == nil {
			return inner
		}
	}
	return body
}

func jsonString(value []byte) (text string, ok bool) {
	ok = jsontext.Value(value).Kind() == '"' && json.Unmarshal(value, &text) == nil
	return text, ok
}

// result returns two texts: what happened, and the response body.
func (httpTools) result(upstream policy.Upstream, t approvals.Ticket, r approvals.Result, offset int) *mcp.CallToolResult {
	failed := t.State != approvals.Succeeded
	var head strings.Builder
	if failed {
		fmt.Fprintf(&head, "The call was made, but it FAILED: the upstream responded with status %d.", r.Status)
		if story.FinalEffect(t) != story.TookEffect {
			head.WriteString(" Read the response before you retry; a retry is a new call.")
		}
	} else {
		fmt.Fprintf(&head, "The call was made. The upstream responded with status %d.", r.Status)
	}
	if story.OfFinal(t).Accepted {
		head.WriteString(" It has accepted the call, and may not have finished it.")
	}
	if r.Truncated {
		fmt.Fprintf(&head, " The response is incomplete: only its first %d bytes were kept.%s", len(r.Body), maxResponseText(upstream, r))
	}
	head.WriteString(" Ticket: " + t.ID)
	for _, h := range r.Headers {
		head.WriteString("\n" + h.Name + ": " + h.Value)
	}
	out := textResult(head.String(), failed)
	if len(r.Body) > 0 {
		out.Content = append(out.Content, excerpt(t.ID, r.Body, offset)...)
	}
	return out
}
