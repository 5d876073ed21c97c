// Package mcp serves /mcp. It is an adapter over the gate: a tool call is a held request, and a task is its ticket.
//
// callTool in call.go has the flow. A toolSource turns the arguments into a call, and the gate does the rest.
//
// For an MCP server, the call is a POST to the tool's name, with a digest of the tool's definition. Sender.Send lists
// the tools and compares that digest before the send intent (jobs/upstream/tools.go).
package mcp
