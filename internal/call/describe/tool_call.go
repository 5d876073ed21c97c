package describe

import (
	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
)

// toolWord stands in place of the method for a call of an MCP server's tool.
const toolWord = "Tool"

// Verb returns the method of a call, or "Tool" for a tool call.
func Verb(c approvals.Call) string {
	if toolcall.Name(c) != "" {
		return toolWord
	}
	return c.Method
}

// Object returns the path of a call or the name of its tool, in at most room units.
func Object(c approvals.Call, room int) string {
	if tool := toolcall.Name(c); tool != "" {
		return ShortInOrder(tool, room)
	}
	return ShortPath(c.Path, room)
}

// toolAddress names a tool and its server, as in "create_issue on https://example.com/mcp". It returns false for an
// HTTP call.
func (s Subject) toolAddress() (string, bool) {
	c := s.Ticket.Call
	if toolcall.Name(c) == "" {
		return "", false
	}
	server, ok := s.Base()
	if !ok {
		server = c.Upstream
	}
	return c.Path[1:] + " on " + server, true
}
