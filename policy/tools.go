package policy

import (
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
)

// ProtocolMCP is the value of [Upstream].Protocol for "protocol: mcp".
const ProtocolMCP = "mcp"

// wrongProtocol returns why the upstream does not take this kind of call, or "".
func (u Upstream) wrongProtocol(call approvals.Call) string {
	switch isTool := toolcall.Name(call) != ""; {
	case u.Protocol == ProtocolMCP && !isTool:
		return "this upstream is an MCP server and takes only tool calls"
	case u.Protocol != ProtocolMCP && isTool:
		return "this upstream is not an MCP server and has no tools"
	}
	return ""
}

// matchesTool reports whether the tool of a call fits a rule's list. An empty list fits every call. tool is "" for an
// HTTP call.
func matchesTool(patterns []string, tool string) bool {
	return len(patterns) == 0 || tool != "" && slices.ContainsFunc(patterns, func(p string) bool { return matchesPattern(p, tool) })
}

// matchesPattern compares a name with a pattern in which * stands for any characters.
func matchesPattern(pattern, name string) bool {
	parts := strings.Split(pattern, "*")
	name, ok := strings.CutPrefix(name, parts[0])
	if len(parts) == 1 {
		return ok && name == ""
	}
	for _, part := range parts[1 : len(parts)-1] {
		if ok {
			_, name, ok = strings.Cut(name, part)
		}
	}
	return ok && strings.HasSuffix(name, parts[len(parts)-1])
}

// coversTools reports whether an earlier rule's list fits every call that a later rule's list does.
func coversTools(earlier, later []string) bool {
	return len(earlier) == 0 || len(later) > 0 && !slices.ContainsFunc(later, func(p string) bool { return !matchesTool(earlier, p) })
}

// AlwaysDenies reports whether the rules deny a caller every call of a tool, whatever its arguments and its time.
func (c *Config) AlwaysDenies(caller Caller, upstream, tool string) bool {
	q := c.input(caller, "", toolcall.New(upstream, tool, toolcall.AnyDefinition, nil), time.Time{})
	q.ToolOnly = true
	path, _ := Upstream{}.splitPath(q.Call.Path)
	routes := slices.Concat(c.rules.named[ruleKey{upstream, toolcall.Method}], c.rules.any[toolcall.Method])
	slices.SortFunc(routes, func(a, b route) int { return a.rule - b.rule })
	for _, r := range routes {
		if !r.selects(q, path, false) {
			continue
		}
		certain, denies := true, c.Rules[r.rule].Action == approvals.ActionDeny
		if r.when != nil {
			yes, unknown := r.when.Eval(q, r.rule, &r.path, path)
			if !yes && unknown == nil {
				continue
			}
			certain = yes
		}
		if certain || !denies {
			return denies
		}
	}
	return true
}
