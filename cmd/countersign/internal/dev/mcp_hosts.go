package dev

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
)

// program returns the path of this program.
func program() string {
	path, err := os.Executable()
	if err != nil {
		return "countersign"
	}
	return path
}

// announceMCP prints the configuration that connects common MCP hosts to the demo.
func (d *demo) announceMCP(w io.Writer) {
	command, _ := json.Marshal(program()) // a string always marshals
	_, _ = fmt.Fprintf(w, `
Connect an AI agent, and ask it to refund charge ch_1:

# Claude Code
claude mcp add --transport http countersign %[1]s/mcp --header 'Authorization: Bearer %[2]s'

# Cursor: .cursor/mcp.json
{"mcpServers": {"countersign": {"url": "%[1]s/mcp", "headers": {"Authorization": "Bearer %[2]s"}}}}

# VS Code: .vscode/mcp.json
{"servers": {"countersign": {"type": "http", "url": "%[1]s/mcp", "headers": {"Authorization": "Bearer %[2]s"}}}}

# Codex: ~/.codex/config.toml
[mcp_servers.countersign]
url = "%[1]s/mcp"
http_headers = {Authorization = "Bearer %[2]s"}
default_tools_approval_mode = "approve" # Countersign asks the approvers; without this, codex exec cancels the calls

# Claude Desktop (claude_desktop_config.json), and other hosts that only start programs
{"mcpServers": {"countersign": {"command": %[3]s, "args": ["mcp", "--server", "%[1]s"], "env": {"COUNTERSIGN_KEY": "%[2]s"}}}}
`, d.addresses.API, d.secrets.APIKey, command)
}
