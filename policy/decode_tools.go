package policy

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/call/callcheck"
	"countersign/internal/mcp/toolcall"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

const maxToolPatterns = 200

// httpOnlyFields are the fields of an upstream that have no meaning for an MCP server.
var httpOnlyFields = []string{"mcp", "preset", "methods", "success", "request_headers", "response_headers", "ignore_headers", "idle_timeout"}

// cutQuery removes the query from the base_url of an MCP server, and returns it. Servers use one to select a project or
// a set of tools.
func (d *decoder) cutQuery(u *upstreamDraft, protocol yamlfile.Word) string {
	address, query, found := strings.Cut(u.base.Text, "?")
	if !found || address == "" || protocol.Text != ProtocolMCP {
		return ""
	}
	if err := callcheck.Query(query); err != nil {
		d.Problem(u.base.At, "", "base_url: %s", err)
	}
	u.base.Text = address
	return query
}

// applyProtocol finishes an upstream with protocol mcp. The default, http, leaves the upstream and its digest as they are.
func (d *decoder) applyProtocol(n ast.Node, u *upstreamDraft, protocol yamlfile.Word, query string) {
	m, ok := n.(*ast.MappingNode)
	if !ok || protocol.Text != ProtocolMCP {
		return
	}
	for _, field := range httpOnlyFields {
		if yamlfile.HasField(m, field) {
			d.Problem(protocol.At, "remove "+field, "%s does not apply to an upstream with protocol: mcp", field)
		}
	}
	u.Protocol, u.Methods = ProtocolMCP, []string{toolcall.Method}
	if u.BaseURL != nil && strings.HasSuffix(u.base.Text, "/") { // it is the endpoint itself, and servers tell /mcp from /mcp/
		u.BaseURL = u.BaseURL.JoinPath("/")
	}
	if u.BaseURL != nil {
		u.BaseURL.RawQuery = query
	}
}

// tools decodes the tool of a match: one name or a list.
func (d *decoder) tools(r *ruleDraft) yamlfile.Field {
	return func(n ast.Node) {
		var words []yamlfile.Word
		r.toolAt = d.At(n)
		if _, many := n.(*ast.SequenceNode); many {
			d.Words("tool", &words)(n)
		} else {
			words = make([]yamlfile.Word, 1)
			d.Word(&words[0])(n)
		}
		if len(words) > maxToolPatterns {
			d.Problem(r.toolAt, "use * for a part of a name", "tool has %d items, at most %d are allowed", len(words), maxToolPatterns)
		}
		for _, w := range words {
			if w.Text != "" && !toolcall.ValidName(w.Text) {
				d.Problem(w.At, "", "%q is not the name of a tool", phrase.Shorten(w.Text))
			}
		}
		r.Match.Tools = yamlfile.Texts(words)
	}
}

// checkTools reports a rule that mixes up HTTP calls and tool calls.
func (d *decoder) checkTools(r ruleDraft) {
	hasTools := len(r.Match.Tools) > 0
	forMCP := slices.ContainsFunc(d.draft.upstreams, func(u upstreamDraft) bool {
		return u.Protocol == ProtocolMCP && (u.Name == r.Match.Upstream || r.Match.Upstream == "" && hasTools)
	})
	switch {
	case hasTools && !forMCP:
		d.Problem(r.toolAt, "for an HTTP upstream, match methods and path", "the rule can never match: tool needs an upstream with protocol: mcp")
	case forMCP && r.path.Text != "":
		d.Problem(r.path.At, "match tool instead", "a tool call has no path")
	}
}

// bodyField returns the field of a call that a name such as args.token stands for. A tool's arguments are the body.
func bodyField(name string) string {
	if rest, ok := strings.CutPrefix(name, "args"); ok && (rest == "" || rest[0] == '.') {
		return "body" + rest
	}
	return name
}
