package policy

import (
	"os"
	"path/filepath"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/openapi/openapitool"
	"countersign/policy/config"
	"countersign/policy/yamlfile"
)

// maxToolWarnings bounds the warnings about one OpenAPI document.
const maxToolWarnings = 20

// MCP says how an upstream is offered to AI agents at /mcp.
type MCP struct {
	tools []*openapitool.Tool
}

// Tools returns the tools made from the upstream's OpenAPI document. Without a document it returns nil, and the
// upstream has the one tool <name>_request.
func (m *MCP) Tools() []*openapitool.Tool { return m.tools }

// mcpDraft is an upstream's mcp setting as it is written.
type mcpDraft struct {
	enabled, ignoreServers bool
	openAPI                yamlfile.Word
	operations             []yamlfile.Word
}

// mcp decodes true, false, or a mapping that names an OpenAPI document.
func (d *decoder) mcp(dst *mcpDraft) yamlfile.Field {
	return func(n ast.Node) {
		if _, scalar := n.(ast.ScalarNode); scalar {
			d.Boolean(&dst.enabled)(n)
			return
		}
		dst.enabled = true
		d.Object(n, "mcp", yamlfile.Fields{
			"openapi":        d.Word(&dst.openAPI),
			"operations":     d.Words("operations", &dst.operations),
			"ignore_servers": d.Boolean(&dst.ignoreServers),
		}, "openapi")
	}
}

// finishMCP builds an upstream's tools. It needs the upstream's name and methods.
func (d *decoder) finishMCP(u *upstreamDraft, m mcpDraft) {
	if !m.enabled {
		return
	}
	u.MCP = &MCP{}
	if m.openAPI.Text != "" {
		d.loadTools(u, m)
	}
	d.checkToolNames(u)
}

// loadTools reads an OpenAPI document. The file is watched for changes, like the file of a secret.
func (d *decoder) loadTools(u *upstreamDraft, m mcpDraft) {
	name, path := m.openAPI, m.openAPI.Text
	if !filepath.IsAbs(path) {
		path = filepath.Join(d.Src.Dir(), path)
	}
	d.Files = append(d.Files, path)
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		d.Problem(name.At, "", "%s cannot be used for tools: it cannot be read: %s", name.Text, config.FileReason(err))
		return
	}
	o := openapitool.Options{Prefix: u.Name, Operations: yamlfile.Texts(m.operations), Methods: u.Methods, Allowed: u.Allowlist()}
	if !m.ignoreServers {
		o.BaseURL = u.BaseURL
	}
	set, err := openapitool.Load(path, o)
	if err != nil {
		d.Problem(name.At, "", "%s cannot be used for tools: %s", name.Text, err)
		return
	}
	u.MCP.tools = set.Tools
	for i, warning := range set.Warnings {
		if i == maxToolWarnings {
			d.Warn(name.At, "choose fewer operations to see them", "%s has %d more warnings", name.Text, len(set.Warnings)-i)
			break
		}
		d.Warn(name.At, "", "%s: %s", name.Text, warning)
	}
}

// checkToolNames reports a tool whose name is taken by an earlier upstream or by the endpoint's own tools.
func (d *decoder) checkToolNames(u *upstreamDraft) {
	taken := map[string]bool{"wait_for_ticket": true, "answer_question": true, "cancel_ticket": true}
	for _, earlier := range d.draft.upstreams {
		for _, name := range toolNames(earlier.Upstream) {
			taken[name] = earlier.Name != u.Name // a repeated upstream name is reported elsewhere
		}
	}
	for _, name := range toolNames(u.Upstream) {
		if taken[name] {
			d.Problem(u.at, "rename the upstream, or leave the operation out of operations", "another tool has the name %q already", name)
		}
	}
}

func toolNames(u Upstream) []string {
	switch {
	case u.MCP == nil:
		return nil
	case u.MCP.tools == nil:
		return []string{u.Name + "_request"}
	}
	names := make([]string, len(u.MCP.tools))
	for i, t := range u.MCP.tools {
		names[i] = t.Name
	}
	return names
}
