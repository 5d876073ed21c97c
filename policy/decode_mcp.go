package policy

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/openapitool"
	"countersign/policy/internal/config"
	"countersign/policy/internal/yamlfile"
)

// maxOpenAPI bounds an OpenAPI document, in bytes.
const maxOpenAPI = 16 << 20

// MCP says how an upstream is offered to AI agents at /mcp.
type MCP struct {
	tools []*openapitool.Tool
}

// Tools returns the tools made from the upstream's OpenAPI document. Without a document it returns nil, and the
// upstream has the one tool <name>_request.
func (m *MCP) Tools() []*openapitool.Tool { return m.tools }

// mcpDraft is an upstream's mcp setting as it is written.
type mcpDraft struct {
	enabled    bool
	openAPI    yamlfile.Word
	operations []yamlfile.Word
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
			"openapi":    d.Word(&dst.openAPI),
			"operations": d.Words("operations", &dst.operations),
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
		document, err := d.readOpenAPI(m.openAPI.Text)
		if err == nil {
			u.MCP.tools, err = openapitool.Load(document, openapitool.Selection{Prefix: u.Name, Operations: yamlfile.Texts(m.operations), Methods: u.Methods})
		}
		if err != nil {
			d.Problem(m.openAPI.At, "", "%s cannot be used for tools: %s", m.openAPI.Text, err)
		}
	}
	d.checkToolNames(u)
}

// readOpenAPI reads a document. The file is watched for changes, like the file of a secret.
func (d *decoder) readOpenAPI(path string) ([]byte, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(d.Src.Dir(), path)
	}
	d.Files = append(d.Files, path)
	info, err := os.Stat(path)
	switch {
	case err != nil || !info.Mode().IsRegular():
		return nil, fmt.Errorf("it cannot be read: %s", config.FileReason(err))
	case info.Size() > maxOpenAPI:
		return nil, fmt.Errorf("it is larger than %s", yamlfile.FormatSize(maxOpenAPI))
	}
	return os.ReadFile(path) //nolint:gosec // the operator names the file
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
