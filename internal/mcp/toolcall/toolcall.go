// Package toolcall defines how a call of an MCP server's tool is stored in a ticket.
//
// The call is a POST whose path is the tool's name and whose body is its arguments. Conditions, redaction, summaries
// and the request digest therefore work as for any other call. One header holds the digest of the tool's definition.
// No caller can set that header, so it also marks the call as a tool call.
package toolcall

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// Method is the method of every tool call.
const Method = "POST"

// AnyDefinition is the definition of a call that is only explained or tested. No server's tool has it.
const AnyDefinition = "unknown"

const (
	definitionHeader = "Countersign-Tool-Definition"
	maxName          = 128
)

// Tool is a tool that a server offers.
type Tool struct {
	Name string
	// Definition is the tool as the server lists it.
	Definition json.RawMessage
	// Digest is the hex SHA-256 of the parts of Definition that say what the tool does. The order of a set, such as required,
	// does not count.
	Digest string
	// ExactDigest is the digest that release 5142a22 stored in tickets. Every order in a list counts.
	ExactDigest string
}

// ErrPermanent matches an error of a [Lister] that lasts until an operator changes the configuration or the server.
var ErrPermanent = errors.New("the fault is permanent")

// Lister returns the tools that an upstream offers to a caller. If want is not "", it may use a recent list that has
// this tool.
type Lister func(ctx context.Context, upstream, caller, want string) ([]Tool, error)

// New returns the call of a tool. arguments is a JSON object, or empty for none.
func New(upstream, tool, definition string, arguments []byte) approvals.Call {
	if len(arguments) == 0 {
		arguments = []byte("{}")
	}
	return approvals.Call{
		Upstream: upstream, Method: Method, Path: pathOf(tool), Body: arguments,
		Headers: []approvals.Header{callcheck.JSONContentType(), {Name: definitionHeader, Value: definition}},
	}
}

func pathOf(tool string) string { return (&url.URL{Path: "/" + tool}).EscapedPath() }

// ValidName reports whether a tool of this name can be called.
func ValidName(tool string) bool {
	return tool != "" && len(tool) <= maxName && callcheck.Path(pathOf(tool)) == nil
}

// Name returns the tool that a call names, or "" if it is not a tool call.
func Name(call approvals.Call) string {
	if Definition(call) == "" {
		return ""
	}
	name, _ := url.PathUnescape(strings.TrimPrefix(call.Path, "/")) // "" if it fails
	return name
}

// Definition returns the digest that the tool's definition had at submit, or "" if the call is not a tool call.
func Definition(call approvals.Call) string {
	for _, h := range call.Headers {
		if h.Name == definitionHeader {
			return h.Value
		}
	}
	return ""
}

// Find returns the tool with this name.
func Find(tools []Tool, name string) (Tool, bool) {
	for _, t := range tools {
		if t.Name == name {
			return t, true
		}
	}
	return Tool{}, false
}

// Reads reports whether a call's path names one of the tools, and that tool's definition says that it changes nothing.
func Reads(tools []Tool, path string) bool {
	name, _ := url.PathUnescape(strings.TrimPrefix(path, "/")) // "" names no tool
	tool, _ := Find(tools, name)
	var definition struct{ Annotations struct{ ReadOnlyHint bool } }
	return json.Unmarshal(tool.Definition, &definition) == nil && definition.Annotations.ReadOnlyHint
}
