package toolcall

import "countersign/approvals"

// viaKey is the metadata key that marks a call which came over MCP. An agent cannot set or remove metadata.
const viaKey, viaMCP = "countersign.via", "mcp"

// AgentMetadata returns the metadata of a call that came over MCP.
func AgentMetadata() map[string]string { return map[string]string{viaKey: viaMCP} }

// ByAgent reports whether a ticket's call came over MCP.
func ByAgent(t approvals.Ticket) bool { return t.Metadata[viaKey] == viaMCP || Name(t.Call) != "" }
